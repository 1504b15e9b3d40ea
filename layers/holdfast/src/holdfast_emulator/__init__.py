"""The emulation of AWS, the demo and the test machines. Start with stack.py."""
