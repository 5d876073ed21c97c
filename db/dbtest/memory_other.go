//go:build !linux

package dbtest

import "os"

// clusterParent returns the directory for clusters.
func clusterParent() string { return os.TempDir() }
