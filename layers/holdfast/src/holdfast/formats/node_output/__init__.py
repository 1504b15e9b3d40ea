"""Pure parsers for a node's files and command output, one per tool, tested with captured output.

Start with host_survey.py.

All input is untrusted. For any input, a parser returns a value or raises PermanentError `node_output_unreadable`.
"""
