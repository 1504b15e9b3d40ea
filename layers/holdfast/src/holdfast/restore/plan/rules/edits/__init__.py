"""Compute the edits of the files on nodes. A node only compares a digest, and replaces ranges of bytes.

Start with steps.py.
"""
