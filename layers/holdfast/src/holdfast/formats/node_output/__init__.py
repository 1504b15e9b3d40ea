"""Pure parsers for a node's files and command output, one per tool, tested with captured output.

All input is untrusted. For any input, a parser returns a value or raises PermanentError `node_output_unreadable`.
"""
