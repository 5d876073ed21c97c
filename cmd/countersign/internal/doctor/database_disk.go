package doctor

import "fmt"

// minFreeDisk leaves Postgres room for its write-ahead log, which can grow to this size.
const minFreeDisk = 1 << 30

// checkDisk warns before the embedded database's disk is full.
func (d *doctor) checkDisk() {
	if free, known := freeDisk(d.data.Dir); known { // an external database has no directory
		d.reportDisk(free)
	}
}

func (d *doctor) reportDisk(free uint64) {
	if free < minFreeDisk {
		d.warn(fmt.Sprintf("the embedded database's disk has %d MiB left, at %s", free>>20, d.data.Dir),
			"free some space or enlarge the disk; when it is full, submits and decisions fail")
	}
}
