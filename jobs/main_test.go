package jobs_test

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"go.uber.org/goleak"

	"countersign/db/dbtest"
	"countersign/test/jobstest"
)

// asWorker, where the build has it, turns the process into one of the crash tests' workers.
var asWorker func()

func TestMain(m *testing.M) {
	if asWorker != nil && os.Getenv(workerMark) != "" {
		asWorker()
		return
	}
	slog.SetDefault(jobstest.Quiet())
	dbtest.Main(leakChecked{m})
}

const workerMark = "JOBS_TEST_WORKER"

// leakChecked fails the run when a test leaves a goroutine behind.
type leakChecked struct{ m *testing.M }

func (l leakChecked) Run() int {
	code := l.m.Run()
	if code == 0 {
		if err := errors.Join(dbtest.Tidy(), goleak.Find()); err != nil {
			fmt.Fprintln(os.Stderr, "goroutines left:", err)
			code = 1
		}
	}
	return code
}
