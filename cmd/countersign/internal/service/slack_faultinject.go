//go:build faultinject

package service

import "os"

// The simulation posts more messages than a real Slack would take.
func init() { ignoreSlackLimits = os.Getenv("CRASH_SLACK_LIMITS") == "off" }
