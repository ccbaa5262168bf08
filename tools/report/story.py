"""Former names of `tools.report.timeline`."""

from tools.report.timeline import MASTER as MASTER
from tools.report.timeline import RunTimeline, TimelineWrite

Story, StoryWrite = RunTimeline, TimelineWrite
