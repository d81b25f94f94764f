"""Jobs on the data of `nested` that are written only after tuning on that suite.

They show whether the tuning carries over, so they are reported separately. Do not tune for them.
"""

from question import Question


def questions() -> list[Question]:
    return []
