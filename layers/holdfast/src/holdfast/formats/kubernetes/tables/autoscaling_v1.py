"""Overrides for HorizontalPodAutoscalers stored by old releases. (Source: `k8s.io/api/autoscaling/v1`.)"""

MESSAGES = """
HorizontalPodAutoscalerSpec
    1 scaleTargetRef:CrossVersionObjectReference  2 minReplicas!:int  3 maxReplicas!:int
    4 targetCPUUtilizationPercentage!:int

HorizontalPodAutoscalerStatus
    1 observedGeneration!:int  2 lastScaleTime!:time  3 currentReplicas!:int  4 desiredReplicas!:int
    5 currentCPUUtilizationPercentage!:int
"""
