package db

import "countersign/db/encryption"

// ErrShredded is [encryption.ErrShredded].
var ErrShredded = encryption.ErrShredded
