package notify

import (
	"context"
	"fmt"
	"strings"
	"time"

	"countersign/db/slackstate"
	"countersign/internal/slack/render"
)

// logPrefix begins the name of a post about the audit log. Such a post has no ticket. The format is log/<checkpoint or
// trouble>/<when>/<destination>.
const logPrefix = "log/"

const (
	logCheckpoint = "checkpoint"
	logTrouble    = "trouble"
)

// LogNews queues the latest audit log checkpoint for a channel, once per interval every. It also queues one alert each
// time the log stops. Post names are deterministic, so several processes produce one message.
func (p *Planner) LogNews(ctx context.Context, channel string, every time.Duration) error {
	troubles, err := p.store.LogTroubles(ctx)
	if err != nil {
		return err
	}
	post := func(what string, when int64) slackstate.Post {
		return slackstate.Post{
			Name: fmt.Sprintf("%s%s/%d/%s", logPrefix, what, when, channel), Kind: slackstate.PostAnnouncement, Destination: channel, Priority: priorityProgress,
		}
	}
	var posts []slackstate.Post
	for _, t := range troubles {
		posts = append(posts, post(logTrouble, t.Since.Unix()))
	}
	if p.store.Checkpoint() != "" {
		posts = append(posts, post(logCheckpoint, p.c.Now().Unix()/int64(every/time.Second)))
	}
	if len(posts) == 0 {
		return nil
	}
	if err := p.store.QueuePosts(ctx, posts); err != nil {
		return fmt.Errorf("queue messages about the audit log: %w", err)
	}
	p.c.Wake()
	return nil
}

// logPost renders a post about the audit log from its current state.
func (p *Planner) logPost(ctx context.Context, post slackstate.Post) (Outgoing, error) {
	if strings.HasPrefix(post.Name, logPrefix+logCheckpoint) {
		note := p.store.Checkpoint()
		if note == "" {
			return Outgoing{}, ErrOver
		}
		return Outgoing{Message: render.LogCheckpoint(note), Priority: post.Priority}, nil
	}
	troubles, err := p.store.LogTroubles(ctx)
	if err != nil {
		return Outgoing{}, err
	}
	for _, t := range troubles {
		return Outgoing{Message: render.LogTrouble(t.Reason, t.Held, t.Unseen), Priority: post.Priority}, nil
	}
	return Outgoing{}, ErrOver
}
