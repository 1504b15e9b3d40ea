"""The JSONPath subset in a test machine's `oc`.

The expected output comes from a real kubectl, and tests/cluster checks it against one.
"""

import pytest

from builders.jsonpath_cases import CASES, ERROR_CASES, LIST
from holdfast_emulator.machines.jsonpath import TemplateError, render


@pytest.mark.parametrize(("template", "expected"), CASES.items())
def test_a_template_prints_what_kubectl_prints(template: str, expected: str) -> None:
    assert render(template, LIST) == expected


@pytest.mark.parametrize(("template", "words"), ERROR_CASES.items())
def test_invalid_template_fails_with_the_kubectl_message(template: str, words: str) -> None:
    with pytest.raises(TemplateError) as caught:
        render(template, LIST)
    assert words in str(caught.value)
