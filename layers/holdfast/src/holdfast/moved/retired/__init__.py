"""Released functions that Holdfast no longer calls. They are loaded only when a program uses their former names."""
