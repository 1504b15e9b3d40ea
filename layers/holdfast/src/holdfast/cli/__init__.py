"""The command line: parse arguments, call a feature and print the result. Start with commands.py.

Options that select what to act on add up, such as `-f` of `cluster apply`, `--group` and `--kind`. An object must match
all of several `--selector` options. For any other option, the last value applies, with a warning.
"""
