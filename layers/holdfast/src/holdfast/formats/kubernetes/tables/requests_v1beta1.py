"""Overrides for PriorityLevelConfigurations stored by old releases. (Source: flowcontrol/v1beta1, v1beta2.)"""

MESSAGES = """
LimitedPriorityLevel
    1 assuredConcurrencyShares!:int  2 limitResponse:LimitResponse  3 lendablePercent!:int  4 borrowingLimitPercent!:int
"""
