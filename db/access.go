package db

import "countersign/db/internal/execution"

type (
	// Access is [execution.Access].
	Access = execution.Access
	// AccessSlot is [execution.AccessSlot].
	AccessSlot = execution.AccessSlot
)
