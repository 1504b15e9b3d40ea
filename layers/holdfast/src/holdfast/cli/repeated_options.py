"""Options that are given more than once. Those that select add up; for the others, the last wins, with a warning."""

from typing import Any

import typer

# Their values are lists with commas, so repeating the option is the same as extending the list.
_ADDITIVE = ("--group", "--selector")


def handle_repeated_options(command: Any) -> None:
    """Make the command's parser see every value of the options that take only one."""
    make_parser = command.make_parser

    def make_collecting_parser(context: Any) -> Any:
        parser = make_parser(context)
        options = [each for each in command.params if _takes_one_value(each)]
        for option in options:
            parser.add_option(obj=option, opts=option.opts, dest=option.name, action="append")
        parse_args = parser.parse_args

        def parse_and_merge(args: list[str]) -> Any:
            values, rest, order = parse_args(args=args)
            for option in (each for each in options if each.name in values):
                values[option.name] = _merge(option.opts, values[option.name], quiet=context.resilient_parsing)
            return values, rest, order

        parser.parse_args = parse_and_merge
        return parser

    command.make_parser = make_collecting_parser


def _takes_one_value(parameter: Any) -> bool:
    return parameter.param_type_name == "option" and not (parameter.is_flag or parameter.multiple)


def _merge(names: list[str], values: list[str], *, quiet: bool) -> str:
    if names[0] in _ADDITIVE:
        return ",".join(filter(None, dict.fromkeys(values)))
    if len(set(values)) > 1 and not quiet:
        # The values are not shown, because a URL may contain a password.
        typer.echo(f"warning: {names[0]} takes one value, but was given {len(values)}; using the last", err=True)
    return values[-1]
