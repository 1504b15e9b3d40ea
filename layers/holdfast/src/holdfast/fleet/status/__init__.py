"""Views of the whole fleet and of the installation."""
