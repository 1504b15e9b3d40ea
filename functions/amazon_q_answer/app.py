"""amazon_q_answer: handle an Amazon Q custom action. Amazon Q shows the reply in Microsoft Teams or Slack."""

from holdfast.api.chat.channel import answer
from holdfast.models.chat import ChannelAnswer, ChannelQuestion
from holdfast.runs.services import Services
from holdfast.runtime.handler import state


@state("AmazonQAnswer", ChannelQuestion)
def handler(event: ChannelQuestion, services: Services) -> ChannelAnswer:
    return ChannelAnswer(answer(services, event.ask))
