"""Start and follow state machine executions, and invoke the stack's Lambda functions. Start with base.py."""
