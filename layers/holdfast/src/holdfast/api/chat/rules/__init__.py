"""Parse the text of a chat command. Start with chat_command.py."""
