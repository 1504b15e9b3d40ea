"""Expands a custom action as Amazon Q does, which itself runs only on AWS.

The variables are substituted exactly as the user typed them, and the text is then split as a shell would split it.
"""

import shlex
from string import Template

from template.stack import resources


def aliases(stack: str = "holdfast") -> dict[str, str]:
    """Return the command text of each custom action in the template, by alias."""
    actions = resources("AWS::Chatbot::CustomAction").values()
    return {
        each["AliasName"]["Fn::Sub"].replace("${AWS::StackName}", stack): each["Definition"]["CommandText"]["Fn::Sub"]
        for each in actions
    }


def command_line(alias: str, *values: str, function: str = "answer", region: str = "eu-west-1") -> list[str]:
    """Return the command's arguments.

    Values fill the variables in order (see "Creating and using command aliases in chat channels").
    """
    text = aliases()[alias].replace("${AmazonQAnswerFunction}", function).replace("${AWS::Region}", region)
    return shlex.split(Template(text).substitute(dict(zip(Template(text).get_identifiers(), values, strict=True))))
