"""Events of the group events.k8s.io. (Source: `k8s.io/api/events/v1`.)"""

MESSAGES = """
Event
    1 metadata:ObjectMeta  2 eventTime!:microtime  3 series:EventSeries  4 reportingController  5 reportingInstance
    6 action  7 reason  8 regarding:ObjectReference  9 related:ObjectReference  10 note  11 type
    12 deprecatedSource:EventSource  13 deprecatedFirstTimestamp!:time  14 deprecatedLastTimestamp!:time
    15 deprecatedCount:int

EventSeries
    1 count!:int  2 lastObservedTime!:microtime
"""
