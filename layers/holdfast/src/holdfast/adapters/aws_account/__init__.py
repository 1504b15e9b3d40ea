"""Inspect a Holdfast installation in an AWS account. Start with base.py."""
