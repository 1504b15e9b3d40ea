"""Holdfast in one process: the state machines, functions and schedules of a data folder, without AWS.

Start with folder.py.
"""
