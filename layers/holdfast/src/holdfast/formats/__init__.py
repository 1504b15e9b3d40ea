"""Pure parsers and writers for data that other programs define. Start with snapshot/."""
