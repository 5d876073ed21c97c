package config

import (
	"net/url"
	"time"

	"github.com/goccy/go-yaml/ast"

	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// defaultTellEvery is the default interval between checkpoint messages in Slack.
const defaultTellEvery = time.Hour

// Audit configures the keys of the audit log and where its checkpoints are published.
type Audit struct {
	// EventKey signs events. It is zero if none is configured.
	EventKey Secret
	// CheckpointKey signs checkpoints of the log. It is zero if another process signs them.
	CheckpointKey Secret
	// LogKey is the public checkpoint key, for a process that does not have CheckpointKey.
	LogKey string
	// EventKeys are the public keys of other processes that sign events.
	EventKeys []string
	Publish   Publish
}

// Publish says where checkpoints go in addition to the database. An empty destination is not used.
type Publish struct {
	// File is a file that checkpoints are appended to and read back from.
	File string
	// URL receives each checkpoint in a POST.
	URL string
	// Channel is a Slack channel that gets at most one message in each period Every.
	Channel string
	Every   time.Duration
}

// Audit decodes the audit section.
func (d *Decoder) Audit(n ast.Node) {
	a := &d.Service.Audit
	var log yamlfile.Word
	var events []yamlfile.Word
	d.Object(n, "audit", yamlfile.Fields{
		"event_key":      d.SecretOrProgram(&a.EventKey, nil),
		"checkpoint_key": d.SecretOrProgram(&a.CheckpointKey, nil),
		"log_key":        d.Word(&log),
		"event_keys":     d.Words("event_keys", &events),
		"publish":        d.publish,
	})
	a.LogKey, a.EventKeys = log.Text, yamlfile.Texts(events)
}

func (d *Decoder) publish(n ast.Node) {
	p := &d.Service.Audit.Publish
	var file, address, channel yamlfile.Word
	d.Object(n, "publish", yamlfile.Fields{
		"file":    d.Word(&file),
		"url":     d.Word(&address),
		"channel": d.Word(&channel),
		"every":   d.Duration(&p.Every, time.Minute, 24*time.Hour),
	})
	if p.Every == 0 {
		p.Every = defaultTellEvery
	}
	if address.Text != "" {
		p.URL = d.BaseURL(address, "url")
		if u, err := url.Parse(p.URL); err == nil && u.Scheme == "http" && !IsLoopback(u.Hostname()) {
			d.Problem(address.At, "", "url must be https unless its host is a loopback address")
		}
	}
	if channel.Text != "" && !channelForm.MatchString(channel.Text) {
		d.Problem(channel.At, "write \"#name\" in lower case, or the id of the channel", "%q is not a channel", phrase.Shorten(channel.Text))
	}
	p.File, p.Channel = file.Text, channel.Text
}
