package db

import "countersign/db/execution"

type (
	// Access is [execution.Access].
	Access = execution.Access
	// AccessSlot is [execution.AccessSlot].
	AccessSlot = execution.AccessSlot
)
