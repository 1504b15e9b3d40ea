"""Which copy of the data is restored, and which are lost."""
