"""Files, builds and programs on the user's machine, for data folders, deployments and the emulator.

Start with home.py.
"""
