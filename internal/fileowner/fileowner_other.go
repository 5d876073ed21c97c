//go:build !linux

package fileowner

import (
	"io/fs"
	"os"
)

// ownerOf knows no owner. Only Linux has the package with its own account.
func ownerOf(fs.FileInfo) (Account, bool) { return Account{}, false }

// AsOwner calls f with the account of this process.
func AsOwner(_ string, f func(Account)) { f(Account{UID: os.Geteuid()}) }
