"""Inspect a Holdfast installation in an AWS account."""
