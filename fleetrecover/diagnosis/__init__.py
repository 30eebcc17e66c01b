"""What is wrong with a cluster: the findings, the verdict and the advice.

A finding type is declared beside the rule that raises it. Importing the rules here declares all of them before any is looked up.
"""

import fleetrecover.diagnosis.diagnose  # noqa: F401
