package incident

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// quiet is how long an incident must be off the list before it ends. That outlasts a restart, and the first heartbeats
	// after an outage of the database.
	quiet = 15 * time.Second
	// An incident that has ended flappingEnds times within FlappingWindow must stay away for flappingQuiet.
	flappingEnds  = 2
	flappingQuiet = 10 * time.Minute
	// FlappingWindow is the time in which [Tracked.EarlierEnds] counts.
	FlappingWindow = time.Hour
	// tellEvery is the least time between two messages about an open incident.
	tellEvery = time.Minute
)

// Tracked is an incident that was announced, as its latest message describes it.
type Tracked struct {
	ID string
	Incident
	// Channels are the Slack channels that hear of it.
	Channels []string
	// MissingSince is when it left the list, or zero. That is the time of its end.
	MissingSince time.Time
	// EarlierEnds counts how often the same incident has ended lately.
	EarlierEnds int
	// ToldAt is when the latest message was queued. Unsent means that Slack does not have it yet.
	ToldAt time.Time
	Unsent bool
}

// Change is the next state of a tracked incident, and the messages about it.
type Change struct {
	// Tracked has no ID if the incident has just begun.
	Tracked
	Ended bool
	// Tell are the channels that hear of its beginning, of its growth if it Grew, or of its end if it has Ended.
	Tell []string
	Grew bool
}

// Track compares the tracked incidents with the list. channel is the alert channel of this process, or "". Track returns
// nothing if all is as before.
func Track(tracked []Tracked, list []Incident, channel string, now time.Time) (changes []Change) {
	for _, i := range list {
		if !slices.ContainsFunc(tracked, func(t Tracked) bool { return t.Same(i) }) {
			changes = append(changes, Change{Tracked: Tracked{Incident: i, ToldAt: now}}.heardIn(channel))
		}
	}
	for _, t := range tracked {
		c, at := Change{Tracked: t}, slices.IndexFunc(list, t.Same)
		switch {
		case at >= 0:
			c = c.grownTo(list[at], now).heardIn(channel)
			c.MissingSince = time.Time{}
		case t.MissingSince.IsZero():
			c.MissingSince = now
		case now.Sub(t.MissingSince) >= t.quietTime():
			c.Ended, c.Tell = true, t.Channels
		}
		if c.Ended || c.Grew || !c.MissingSince.Equal(t.MissingSince) || len(c.Channels) != len(t.Channels) {
			changes = append(changes, c)
		}
	}
	return changes
}

// Same reports whether two values describe one incident, perhaps at different times.
func (i Incident) Same(other Incident) bool {
	sameKind := i.Kind == other.Kind || i.OfUpstream() && other.OfUpstream()
	return sameKind && i.Subject == other.Subject
}

// grownTo announces what an open incident would hide: further calls in doubt, or that the credential is rejected as well.
func (c Change) grownTo(i Incident, now time.Time) Change {
	further := i.doubtsAfter(c.LastAt)
	hasNews := len(further) > 0 || i.Kind == CredentialRejected && c.Kind != CredentialRejected
	if !hasNews || c.Unsent || now.Sub(c.ToldAt) < tellEvery {
		return c
	}
	i.Since, i.Grown = c.Since, true
	i.Doubts = &further
	c.Incident, c.ToldAt = i, now
	c.Grew, c.Tell = true, c.Channels
	return c
}

// WithEnding adds to the end of an upstream's incident what its record says about that end. A removed upstream has the
// zero record.
func (c Change) WithEnding(r Record) Change {
	if c.Ended && c.OfUpstream() && !r.Incident.Since.IsZero() {
		c.Losses = r.Incident.Losses
		c.RecoveredAt, c.Closed = r.Incident.RecoveredAt, r.Incident.Closed
	}
	return c
}

func (t Tracked) quietTime() time.Duration {
	if t.EarlierEnds >= flappingEnds {
		return flappingQuiet
	}
	return quiet
}

// heardIn adds a channel that has not heard of the incident yet.
func (c Change) heardIn(channel string) Change {
	if channel == "" || slices.Contains(c.Channels, channel) {
		return c
	}
	c.Channels = append(slices.Clone(c.Channels), channel)
	if !c.SilencesSlack() {
		c.Tell = append(slices.Clone(c.Tell), channel)
	}
	return c
}

// The names of Slack messages are incident/<moment>/<id>/<channel>. The moment is began, ended or a Unix time.
const postPrefix, began, ended = "incident/", "began", "ended"

// PostName names the change's message to a channel.
func (c Change) PostName(channel string) string {
	moment := began
	if c.Ended {
		moment = ended
	} else if c.Grew {
		moment = strconv.FormatInt(c.ToldAt.Unix(), 10)
	}
	return postPrefix + moment + "/" + c.ID + "/" + channel
}

// OfPost returns the incident that a message is about. id is "" for any other message.
func OfPost(name string) (id string, hasEnded bool) {
	rest, ok := strings.CutPrefix(name, postPrefix)
	if !ok {
		return "", false
	}
	moment, rest, _ := strings.Cut(rest, "/")
	id, _, _ = strings.Cut(rest, "/")
	return id, moment == ended
}
