//go:build !linux && !darwin

package doctor

func freeDisk(string) (free uint64, known bool) { return 0, false }
