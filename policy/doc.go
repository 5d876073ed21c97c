// Package policy loads Countersign's configuration and decides what each call requires.
//
// [Load] reads a [Config]. [Config.Plan] returns the [approvals.Plan] for a call, and
// [Config.Explain] shows how it was found. A [Fixture] tests a policy with example calls, and a
// [Backtest] with recorded ones. The pages in docs/reference describe every field.
//
// # Loading
//
// [Load] and [Parse] decode YAML strictly and report all [Problems] at once, each with its position
// and an excerpt. An unknown field, a duplicate key, a rule that can never match and a quorum that
// can never be met are errors. Anchors, merge keys and several documents in one file are supported.
// A likely mistake that does not stop the load is listed by [Config.Warnings].
//
// The file holds only references to secrets, such as env:NAME or file:PATH. They are resolved while
// loading and kept in a [Secret]. No error contains a secret: excerpts mask the fields that hold
// them, in case one was written literally.
//
// Each account belongs to one person. Absences and working hours are not compared with the current
// time, so whether a file loads does not depend on the day.
//
// # Planning
//
// Rules are ordered. The first that matches decides, and a call that matches none is denied.
// A Config is immutable and safe for concurrent use. A reload creates a new one.
//
// A path template is a sequence of segments: a literal, {name} for one non-empty segment, or a
// final {name...} for one or more. A path is split at "/" before it is unescaped, so %2F never
// starts a new segment. A path that servers could read in different ways is denied: one with dot
// segments, empty segments or invalid escapes.
//
// Many servers ignore case, a trailing slash or a format suffix such as .json. An earlier rule that
// requires approval or denies is therefore added to a call's exact rule if it matches such a
// variant. An added rule can only restrict the call. A rule that allows matches only its exact path.
//
// Working hours go into a plan as fixed intervals that cover the ticket's lifetime. Later changes
// to the time zone or the file do not affect them.
//
// The settings of the service itself, and secrets, are decoded in policy/config.
package policy
