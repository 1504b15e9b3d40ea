"""Start and follow state machine executions, and invoke the stack's Lambda functions."""
