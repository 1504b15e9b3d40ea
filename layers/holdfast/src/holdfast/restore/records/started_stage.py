"""The steps in a run's progress for the stages that do not report their own."""

PLANNING, BACKING_UP_FIRST = "planning", "emergency-backup"
