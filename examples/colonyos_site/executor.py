"""An executor that does arithmetic. It is an ordinary pycolonies program.

It reads COLONIES_SERVER_HOST, COLONIES_SERVER_PORT, COLONIES_COLONY_NAME and COLONIES_PRVKEY.
"""

from pycolonies import ColoniesConnectionError, colonies_client

TYPE = "calculator"
FUNCTIONS = {"square": lambda number: number * number, "sum": lambda *numbers: sum(numbers)}
TIMEOUT = 100  # seconds of one long poll


def main() -> None:
    client, colony, _, _, key = colonies_client()
    while True:
        try:
            process = client.assign(colony, TIMEOUT, key)
        except ColoniesConnectionError as error:
            if "no process" in str(error).lower():  # the long poll has timed out
                continue
            raise
        name = process.spec.funcname
        arguments = process.input or process.spec.args  # the input is the parents' output
        result = FUNCTIONS[name](*arguments)
        print(f"  executor: {name}({', '.join(map(str, arguments))}) = {result}", flush=True)
        client.close(process.processid, [result], key)


if __name__ == "__main__":
    main()
