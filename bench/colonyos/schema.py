"""ColonyOS's PostgreSQL tables, with all indexes of processes and attributes.

Columns and indexes are those of ColonyOS 1.9.12.
"""

_PROCESSES = """
    process_id TEXT PRIMARY KEY NOT NULL, target_colony_name TEXT NOT NULL,
    target_executor_names TEXT[], assigned_executor_id TEXT, state INTEGER, is_assigned BOOLEAN,
    executor_type TEXT, submission_time TIMESTAMPTZ, start_time TIMESTAMPTZ, end_time TIMESTAMPTZ,
    wait_deadline TIMESTAMPTZ, exec_deadline TIMESTAMPTZ, errors TEXT[], nodename TEXT,
    funcname TEXT, args TEXT, kwargs TEXT, max_wait_time INTEGER, max_exec_time INTEGER,
    retries INTEGER, max_retries INTEGER, dependencies TEXT[], priority INTEGER,
    prioritytime BIGINT, wait_for_parents BOOLEAN, parents TEXT[], children TEXT[],
    processgraph_id TEXT, input TEXT, output TEXT, label TEXT, fs TEXT, nodes INTEGER, cpu BIGINT,
    processes INTEGER, processes_per_node INTEGER, memory BIGINT, storage BIGINT, gpuname TEXT,
    gpucount TEXT, gpumem BIGINT, walltime BIGINT, initiator_id TEXT NOT NULL,
    initiator_name TEXT NOT NULL, blueprint TEXT, channels TEXT[], location_name TEXT"""

_ATTRIBUTES = """
    attribute_id TEXT PRIMARY KEY NOT NULL, key TEXT NOT NULL, value TEXT NOT NULL,
    attribute_type INTEGER, target_id TEXT NOT NULL, target_colony_name TEXT NOT NULL,
    processgraph_id TEXT NOT NULL, added TIMESTAMPTZ, state INTEGER"""

_INITIATOR = "initiator_id TEXT NOT NULL, initiator_name TEXT NOT NULL"

TABLES = {
    "server": "server_id TEXT PRIMARY KEY",
    "colonies": "name TEXT PRIMARY KEY, colony_id TEXT NOT NULL",
    "users": """name TEXT PRIMARY KEY, user_id TEXT NOT NULL, colony_name TEXT NOT NULL,
        email TEXT NOT NULL, phone TEXT NOT NULL""",
    "locations": """name TEXT PRIMARY KEY, location_id TEXT NOT NULL, colony_name TEXT NOT NULL,
        description TEXT, long FLOAT, lat FLOAT""",
    "executors": """name TEXT PRIMARY KEY, executor_type TEXT NOT NULL, executor_id TEXT NOT NULL,
        colony_name TEXT NOT NULL, state INTEGER, require_func_reg BOOLEAN,
        commissiontime TIMESTAMPTZ, lastheardfrom TIMESTAMPTZ, long FLOAT, lat FLOAT, locname TEXT,
        locdesc TEXT, hardware TEXT, software TEXT, allocations TEXT NOT NULL, node_id TEXT,
        blueprint_id TEXT, blueprint_gen BIGINT, location_name TEXT""",
    "nodes": """id TEXT PRIMARY KEY, name TEXT NOT NULL, colony_name TEXT NOT NULL, location TEXT,
        platform TEXT, architecture TEXT, cpu INTEGER, memory BIGINT, gpu INTEGER,
        capabilities TEXT[], labels JSONB, executors TEXT[], state TEXT, last_seen TIMESTAMPTZ,
        created TIMESTAMPTZ""",
    "functions": """function_id TEXT PRIMARY KEY, executor_name TEXT NOT NULL,
        executor_type TEXT NOT NULL, colony_name TEXT NOT NULL, funcname TEXT NOT NULL,
        description TEXT, args TEXT, counter INTEGER, minwaittime FLOAT, maxwaittime FLOAT,
        minexectime FLOAT, maxexectime FLOAT, avgwaittime FLOAT, avgexectime FLOAT,
        location_name TEXT""",
    "processes": _PROCESSES,
    "attributes": _ATTRIBUTES,
    "processgraphs": f"""processgraph_id TEXT PRIMARY KEY, target_colony_name TEXT NOT NULL,
        roots TEXT[], state INTEGER, submission_time TIMESTAMPTZ, start_time TIMESTAMPTZ,
        end_time TIMESTAMPTZ, {_INITIATOR}""",
    "generators": f"""generator_id TEXT PRIMARY KEY, colony_name TEXT NOT NULL, name TEXT NOT NULL,
        workflow_spec TEXT NOT NULL, trigger INTEGER, timeout INTEGER, lastrun TIMESTAMPTZ,
        firstpack TIMESTAMPTZ, {_INITIATOR}""",
    "generatorargs": """generatorarg_id TEXT PRIMARY KEY, generator_id TEXT NOT NULL,
        colony_name TEXT NOT NULL, arg TEXT NOT NULL""",
    "crons": f"""cron_id TEXT PRIMARY KEY, colony_name TEXT NOT NULL, name TEXT NOT NULL,
        cron_expr TEXT NOT NULL, interval INTEGER, random BOOLEAN, next_run TIMESTAMPTZ,
        last_run TIMESTAMPTZ, workflow_spec TEXT NOT NULL, prev_processgraph_id TEXT NOT NULL,
        wait_for_prev_processgraph BOOLEAN, {_INITIATOR}, UNIQUE (colony_name, name)""",
    "logs": """process_id TEXT, colony_name TEXT NOT NULL, executor_name TEXT NOT NULL, ts BIGINT,
        msg TEXT NOT NULL, added TIMESTAMPTZ""",
    "files": """file_id TEXT PRIMARY KEY, colony_name TEXT NOT NULL, label TEXT NOT NULL,
        name TEXT NOT NULL, size BIGINT, seqnr BIGINT, checksum TEXT, checksum_alg TEXT,
        added TIMESTAMPTZ, protocol TEXT, s3_server TEXT, s3_port INTEGER, s3_tls BOOLEAN,
        s3_accesskey TEXT, s3_secretkey TEXT, s3_region TEXT, s3_enckey TEXT, s3_encalg TEXT,
        s3_obj TEXT, s3_bucket TEXT""",
    "snapshots": """snapshot_id TEXT PRIMARY KEY, colony_name TEXT NOT NULL, label TEXT NOT NULL,
        name TEXT NOT NULL UNIQUE, file_ids TEXT[], added TIMESTAMPTZ""",
    "blueprintdefinitions": """id TEXT PRIMARY KEY, colony_name TEXT NOT NULL, name TEXT NOT NULL,
        api_group TEXT NOT NULL, version TEXT NOT NULL, kind TEXT NOT NULL, data TEXT NOT NULL,
        UNIQUE (colony_name, name)""",
    "blueprints": """id TEXT PRIMARY KEY, colony_name TEXT NOT NULL, name TEXT NOT NULL,
        kind TEXT NOT NULL, data TEXT NOT NULL, UNIQUE (colony_name, name)""",
    "blueprint_history": """id TEXT PRIMARY KEY, blueprint_id TEXT NOT NULL, kind TEXT NOT NULL,
        namespace TEXT NOT NULL, name TEXT NOT NULL, generation BIGINT NOT NULL, spec TEXT NOT NULL,
        status TEXT, timestamp TIMESTAMP NOT NULL, changed_by TEXT NOT NULL,
        change_type TEXT NOT NULL""",
}

_WAITING = "WHERE state = 0 AND is_assigned = FALSE"

# Each index's method, columns and partial-index condition.
_PROCESS_INDEXES = [
    "(target_colony_name, state, submission_time)",
    "(target_colony_name, state, start_time)",
    "(target_colony_name, state, end_time)",
    "(is_assigned, start_time, assigned_executor_id, state, process_id)",
    "(state, executor_type, is_assigned, wait_for_parents, target_colony_name, location_name, "
    "prioritytime)",
    "(target_colony_name, state, prioritytime)",
    "(target_colony_name, state, executor_type, prioritytime)",
    "(target_colony_name, state, initiator_name, prioritytime)",
    "(target_colony_name, state, label, prioritytime)",
    "(state, executor_type, is_assigned, wait_for_parents, target_colony_name, location_name, "
    "target_executor_names, cpu, memory, gpuname, gpumem, gpucount, storage, nodes, processes, "
    "processes_per_node, prioritytime)",
    f"USING GIN (target_executor_names) {_WAITING}",
    f"(target_colony_name, executor_type, prioritytime) {_WAITING} AND wait_for_parents = FALSE",
    "(submission_time, state)",
    "(state)",
    "(assigned_executor_id, state)",
]
_ATTRIBUTE_INDEXES = ["(target_id, attribute_type)", "(target_id)", "(added, state)"]


def statements(prefix: str = "") -> list[str]:
    """Return the statements that create the tables and indexes. Each name has the prefix."""
    made = [f"CREATE TABLE {prefix}{name} ({columns})" for name, columns in TABLES.items()]
    made.append(f"CREATE SEQUENCE {prefix}file_seq")
    for name, indexes in (("processes", _PROCESS_INDEXES), ("attributes", _ATTRIBUTE_INDEXES)):
        table = prefix + name
        made += [f"CREATE INDEX {table}_{n} ON {table} {each}" for n, each in enumerate(indexes)]
    return made
