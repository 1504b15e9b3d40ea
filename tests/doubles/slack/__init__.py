"""A double of the parts of Slack that Holdfast uses: the Web API over HTTP, and the signed requests that it sends.

It rejects what Slack rejects, with Slack's error codes (docs.slack.dev, "Web API methods" and "Block Kit"). Users are
only ids. It sends nothing on its own: `people.py` builds the requests for a typed command or a pressed button.
"""

from doubles.slack.people import Person, RequestBuilder
from doubles.slack.server import Slack, slack

__all__ = ["Person", "RequestBuilder", "Slack", "slack"]
