// Describes the plan of a query.

import {el} from "./dom.js";
import {count, counted, known} from "./format.js";
import {badge, facts, table} from "./parts.js";

const ORDERS = {index: "From the index", sort: "Sorted in memory"};

function method({plan, index}) {
  if (plan === "id") return "Primary index (_id)";
  if (!index.length) return "Full collection scan";
  return `Index ${plan === "index" ? "scan on" : `${plan} of`} ${index.join(" and ")}`;
}

export const planSummary = (plan) => [
  "Query plan ", badge(method(plan), plan.plan === "scan" ? "warning" : "accent"), " ",
  el("span", {class: "muted"}, `${counted(plan.documents_examined, "document")} examined`),
];

export function planDetails(plan, sort) {
  const figures = [
    ["Keys examined", count(plan.keys_examined)],
    ["Documents examined", count(plan.documents_examined)],
    ["Returned", count(plan.returned)],
    ["Sort", sort.join(", ") || null],
    ["Order", ORDERS[plan.order ?? "index"]],
    ["MongoDB stages", known(plan.mongodb, ({stages}) => stages.join(", "))],
    ["Reason", plan.why || null],
  ];
  const candidates = (plan.candidates ?? []).toSorted((a, b) => Number(a.cost) - Number(b.cost));
  return [
    facts(figures),
    candidates.length > 1 && table("Candidate plans",
      ["Candidate", "#Estimated cost", "#Index entries", "Provides the order"],
      candidates.map((each) =>
        [method(each), count(each.cost), count(each.entries),
          plan.order ? (each.ordered ? "Yes" : "No") : "–"])),
  ];
}
