package db_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"maps"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db"
	"countersign/db/callbacks"
	"countersign/db/execution"
	"countersign/db/sessions"
	"countersign/db/slackstate"
	"countersign/db/tickets"
	"countersign/internal/health"
	"countersign/internal/incident"
	"countersign/policy"
)

// does is a write that returns nothing, and needs nothing but a name.
func does(do func(ctx context.Context, s *db.Store, name string) error) write {
	return func(_ *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		name := s.name()
		return func(ctx context.Context, l *db.Store) (any, error) { return nil, do(ctx, l, name) }
	}
}

// onTicket is a write about a ticket that waits for people.
func onTicket(do func(ctx context.Context, s *db.Store, x approvals.Ticket) (any, error)) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		x := s.submit(t, plan(stage(1)))
		return func(ctx context.Context, l *db.Store) (any, error) { return do(ctx, l, x) }
	}
}

// onCard is a write about a card that is in Slack, and shows less than it should.
func onCard(do func(ctx context.Context, s *db.Store, c slackstate.Card) error) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		c := s.prepareCard(t, s.submit(t, plan(stage(1))))
		s.posted(t, c.Handle, slackstate.Shown{Channel: "C0X", TS: s.name(), Version: 1})
		require.NoError(t, s.store.QueueWork(t.Context(), slackstate.Work{TicketID: c.TicketID, Version: 2}))
		c = s.card(t, c.Handle)
		return func(ctx context.Context, l *db.Store) (any, error) { return nil, do(ctx, l, c) }
	}
}

// onPlace is a write to a message that a worker has claimed for an update.
func onPlace(do func(ctx context.Context, s *db.Store, p slackstate.Place) error) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		p := s.place(t)
		p, mine, err := s.store.ClaimPlace(t.Context(), p, time.Hour)
		require.NoError(t, err)
		require.True(t, mine)
		return func(ctx context.Context, l *db.Store) (any, error) { return nil, do(ctx, l, p) }
	}
}

func (s *stand) place(t *testing.T) slackstate.Place {
	t.Helper()
	c := s.prepareCard(t, s.submit(t, plan(stage(1))))
	ts := s.name()
	s.posted(t, c.Handle, slackstate.Shown{Channel: "C0X", TS: ts, Version: 1})
	require.NoError(t, s.store.QueueWork(t.Context(), slackstate.Work{TicketID: c.TicketID, Version: 2}))
	return slackstate.Place{Card: s.card(t, c.Handle), Channel: "C0X", TS: ts}
}

// post is one that is due.
func (s *stand) post(t *testing.T, card bool) slackstate.Post {
	t.Helper()
	p := note(s.name(), "C0X", 5)
	if card {
		c := s.prepareCard(t, s.submit(t, plan(stage(1))))
		p.Kind, p.TicketID, p.Handle = slackstate.PostCard, c.TicketID, c.Handle
	}
	s.queue(t, p)
	posts, err := s.store.DuePosts(t.Context(), 100_000, 100_000)
	require.NoError(t, err)
	for _, due := range posts {
		if due.Name == p.Name {
			return due
		}
	}
	require.Fail(t, "the post is not due")
	return p
}

// onPost is a write about a post that was taken up.
func onPost(card bool, do func(ctx context.Context, s *db.Store, p slackstate.Post) error) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		p := s.claim(t, s.post(t, card), time.Hour)
		return func(ctx context.Context, l *db.Store) (any, error) { return nil, do(ctx, l, p) }
	}
}

// onEndpoint is a write to an endpoint with a pending callback.
func onEndpoint(do func(ctx context.Context, s *db.Store, id string) (any, error)) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		id := s.endpoint(t, false)
		return func(ctx context.Context, l *db.Store) (any, error) { return do(ctx, l, id) }
	}
}

func (s *stand) endpoint(t *testing.T, waived bool) (id string) {
	t.Helper()
	name := s.name()
	require.NoError(t, s.store.SyncEndpoints(t.Context(), []callbacks.EndpointSpec{{Caller: name, Origin: "https://" + name + ".example.com:443", Waived: waived}}))
	e, err := s.store.Endpoint(t.Context(), name, "https://"+name+".example.com:443")
	require.NoError(t, err)
	return e.ID
}

// onDelivery is a write about a callback that was claimed.
func onDelivery(do func(ctx context.Context, s *db.Store, c callbacks.DeliveryClaim) (any, error)) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		c := s.claimDelivery(t, s.owed(t), "w1", terms(1000, health.Rate{}))
		require.Equal(t, callbacks.Admitted, c.Admission)
		return func(ctx context.Context, l *db.Store) (any, error) { return do(ctx, l, c) }
	}
}

func operatorOf(name string) approvals.Actor {
	return approvals.Actor{Kind: approvals.ActorPerson, Name: name}
}

// writes are those that the service repeats when it does not know what came of one. An event of the service
// itself (NoteServiceEvent), a verification of an endpoint (RecordVerification) and the wish to have callbacks
// sent again (BeginRecovery) are not among them: each is written down as often as it was said, and only that.
func writes(t *testing.T) map[string]write {
	t.Helper()
	out := map[string]write{
		// Who is at work.
		"Heartbeat": does(func(ctx context.Context, s *db.Store, name string) error { return s.Heartbeat(ctx, name) }),
		"Retire":    after(func(ctx context.Context, s *db.Store, name string) error { return s.Heartbeat(ctx, name) }, func(ctx context.Context, s *db.Store, name string) error { return s.Retire(ctx, name) }),
		"Dismiss": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			name := s.name()
			require.NoError(t, s.store.Heartbeat(t.Context(), name))
			last := beatOf(t, s.store, name)
			return func(ctx context.Context, l *db.Store) (any, error) {
				_, err := l.Dismiss(ctx, last)
				return nil, err
			}
		},
		"ReportProcess": does(func(ctx context.Context, s *db.Store, name string) error {
			return s.ReportProcess(ctx, execution.Process{ID: "prc_" + keyOf(name)[:32]})
		}),
		"RecordUpstreams": does(func(ctx context.Context, s *db.Store, name string) error {
			return s.RecordUpstreams(ctx, []policy.Upstream{{Name: name, BaseURL: &url.URL{}, Digest: keyOf(name)}})
		}),
		"ForgetProcess": after(func(ctx context.Context, s *db.Store, name string) error {
			return s.ReportProcess(ctx, execution.Process{ID: "prc_" + keyOf(name)[:32]})
		}, func(ctx context.Context, s *db.Store, name string) error {
			return s.ForgetProcess(ctx, "prc_"+keyOf(name)[:32])
		}),
		"HoldLease": does(func(ctx context.Context, s *db.Store, name string) error {
			return mine(s.HoldLease(ctx, name, "w1", time.Hour))
		}),
		"LeaveLease": after(func(ctx context.Context, s *db.Store, name string) error {
			return mine(s.HoldLease(ctx, name, "w1", time.Hour))
		},
			func(ctx context.Context, s *db.Store, name string) error { return s.LeaveLease(ctx, name, "w1") }),
		"Secret": does(func(ctx context.Context, s *db.Store, name string) error { _, err := s.Secret(ctx, name); return err }),
		"NoteKeys": does(func(ctx context.Context, s *db.Store, name string) error {
			return s.NoteKeys(ctx, caller(), []string{name})
		}),

		// Slack: cards, messages and pending posts.
		"PrepareCard": onTicket(func(ctx context.Context, s *db.Store, x approvals.Ticket) (any, error) {
			return s.PrepareCard(ctx, newCard(x, 0, "C0X"))
		}),
		"WantCards": onCard(func(ctx context.Context, s *db.Store, c slackstate.Card) error {
			return s.QueueWork(ctx, slackstate.Work{TicketID: c.TicketID, Version: 3})
		}),
		"AdoptCopy": onCard(func(ctx context.Context, s *db.Store, c slackstate.Card) error {
			return s.AdoptCopy(ctx, c.Handle, "C0Y", c.Handle[:20])
		}),
		"MoveConversation": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			before, after := s.name(), s.name()
			s.queue(t, note(s.name(), before, 1))
			return func(ctx context.Context, l *db.Store) (any, error) {
				return nil, l.MoveConversation(ctx, before, after)
			}
		},
		"ClaimPlace": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			p := s.place(t)
			return func(ctx context.Context, l *db.Store) (any, error) {
				_, mine, err := l.ClaimPlace(ctx, p, time.Hour)
				return mine, err
			}
		},
		"PlaceShown": onPlace(func(ctx context.Context, s *db.Store, p slackstate.Place) error {
			return s.PlaceShown(ctx, p, 2, keyOf("x"))
		}),
		"PlaceLater": onPlace(func(ctx context.Context, s *db.Store, p slackstate.Place) error {
			return s.PlaceLater(ctx, p, time.Hour)
		}),
		"FreezePlace": onPlace(func(ctx context.Context, s *db.Store, p slackstate.Place) error { return s.FreezePlace(ctx, p, "gone") }),
		"QueuePosts": does(func(ctx context.Context, s *db.Store, name string) error {
			return s.QueuePosts(ctx, []slackstate.Post{note(name, "C0X", 1)})
		}),
		"ClaimPost": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			p := s.post(t, false)
			return func(ctx context.Context, l *db.Store) (any, error) {
				_, mine, err := l.ClaimPost(ctx, p, time.Hour)
				return mine, err
			}
		},
		"SentPost": onPost(false, func(ctx context.Context, s *db.Store, p slackstate.Post) error {
			return s.SentPost(ctx, p, slackstate.Shown{Channel: "C0X", TS: p.Name}, nil)
		}),
		"SentPost, of a card": onPost(true, func(ctx context.Context, s *db.Store, p slackstate.Post) error {
			return s.SentPost(ctx, p, slackstate.Shown{Channel: "C0X", TS: p.Name, Version: 1}, verbs["Notified"].do)
		}),
		"ReturnPost": onPost(false, func(ctx context.Context, s *db.Store, p slackstate.Post) error {
			return s.ReturnPost(ctx, p, slackstate.PostUnknown, time.Hour, "x")
		}),
		"AbsentPost": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			p := s.claim(t, s.post(t, false), time.Hour)
			require.NoError(t, s.store.ReturnPost(t.Context(), p, slackstate.PostUnknown, 0, "x"))
			return func(ctx context.Context, l *db.Store) (any, error) { return nil, l.AbsentPost(ctx, p, 0) }
		},
		"GiveUpPost": onPost(false, func(ctx context.Context, s *db.Store, p slackstate.Post) error {
			return s.GiveUpPost(ctx, p, slackstate.PostDead, "x")
		}),
		"KeepRendering": onTicket(func(ctx context.Context, s *db.Store, x approvals.Ticket) (any, error) {
			return s.KeepRendering(ctx, x.ID, []byte("what is shown"))
		}),
		"TurnPage": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			r := s.review(t, 3)
			return func(ctx context.Context, l *db.Store) (any, error) { return l.TurnPage(ctx, r.Handle, 1, 2) }
		},

		// Slack: what came from it, and what is known of it.
		"TakeInbound": does(func(ctx context.Context, s *db.Store, name string) error {
			return mine(s.TakeInbound(ctx, inbound(keyOf(name))))
		}),
		"FinishInbound": after(func(ctx context.Context, s *db.Store, name string) error {
			return mine(s.TakeInbound(ctx, inbound(keyOf(name))))
		},
			func(ctx context.Context, s *db.Store, name string) error {
				return s.FinishInbound(ctx, inbound(keyOf(name)).Key, "counted")
			}),
		"AdvanceInbound": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			id, in := s.submit(t, plan(stage(1))).ID, inbound(keyOf(s.name()))
			require.NoError(t, mine(s.store.TakeInbound(t.Context(), in)))
			return func(ctx context.Context, l *db.Store) (any, error) {
				_, err := l.AdvanceInbound(ctx, in.Key, tickets.Ref{ID: id}, verbs["Decide"].do)
				return nil, err
			}
		},
		"PutSlackFacts": does(func(ctx context.Context, s *db.Store, name string) error {
			return putFacts(ctx, s, slackstate.SlackUsers, []slackstate.SlackFact{{Key: name, Facts: []byte(`{}`)}})
		}),
		"OutdateSlackFact": after(func(ctx context.Context, s *db.Store, name string) error {
			return putFacts(ctx, s, slackstate.SlackUsers, []slackstate.SlackFact{factOf(name, `{}`, 0)})
		},
			func(ctx context.Context, s *db.Store, name string) error {
				return s.OutdateSlackFact(ctx, slackstate.SlackUsers, name)
			}),
		"PutSlackTokens": does(func(ctx context.Context, s *db.Store, name string) error {
			return mine(s.PutSlackTokens(ctx, name, slackstate.SlackTokens{Sealed: []byte(name)}, nil))
		}),
		"OpenedHome": does(func(ctx context.Context, s *db.Store, name string) error { return s.OpenedHome(ctx, "T0", name, name) }),
		"DirtyHomes": after(func(ctx context.Context, s *db.Store, name string) error { return s.OpenedHome(ctx, "T0", name, name) },
			func(ctx context.Context, s *db.Store, name string) error {
				return s.QueueWork(ctx, slackstate.Work{Homes: []string{name}})
			}),
		"PublishedHome": after(func(ctx context.Context, s *db.Store, name string) error { return s.OpenedHome(ctx, "T0", name, name) },
			func(ctx context.Context, s *db.Store, name string) error {
				return s.PublishedHome(ctx, name, time.Time{})
			}),
		"ForgetHome": after(func(ctx context.Context, s *db.Store, name string) error { return s.OpenedHome(ctx, "T0", name, name) },
			func(ctx context.Context, s *db.Store, name string) error { return s.ForgetHome(ctx, name) }),
		"OfferSlackLogin": does(offerLogin),
		"OpenSlackSession": after(offerLogin, func(ctx context.Context, s *db.Store, name string) error {
			x := sessions.Session{Person: name, How: "login", Issuer: "slack", Subject: name}
			_, err := s.OpenSlackSession(ctx, hashOf(name), x, hashOf(name), time.Hour)
			return err
		}),
		"OfferSlackLink": does(offerLink),
		"LinkSlack": after(offerLink, func(ctx context.Context, s *db.Store, name string) error {
			_, err := s.LinkSlack(ctx, hashOf(name), name, "", operatorOf(name))
			return err
		}),
		"ConfirmSlackLink": onLink(func(ctx context.Context, s *db.Store, id string) error {
			return s.ConfirmSlackLink(ctx, id, operatorOf("ana"))
		}),
		"EndSlackLink": onLink(func(ctx context.Context, s *db.Store, id string) error {
			return s.EndSlackLink(ctx, id, operatorOf("ana"))
		}),

		// Callbacks.
		"ClaimDelivery": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			w := s.owed(t)
			return func(ctx context.Context, l *db.Store) (any, error) {
				c, err := l.ClaimDelivery(ctx, w, "w1", terms(1000, health.Rate{}))
				return c.Admission, err
			}
		},
		"ReleaseDelivery": onDelivery(func(ctx context.Context, s *db.Store, c callbacks.DeliveryClaim) (any, error) {
			return nil, s.ReleaseDelivery(ctx, c.Delivery, time.Hour)
		}),
		"RecordAttempt": onDelivery(func(ctx context.Context, s *db.Store, c callbacks.DeliveryClaim) (any, error) {
			_, err := recordOn(ctx, s, c, true)
			return nil, err
		}),
		"RecordAttempt, in vain": onDelivery(func(ctx context.Context, s *db.Store, c callbacks.DeliveryClaim) (any, error) {
			_, err := recordOn(ctx, s, c, false)
			return nil, err
		}),
		"Redeliver": onDelivery(func(ctx context.Context, s *db.Store, c callbacks.DeliveryClaim) (any, error) {
			_, err := s.Redeliver(ctx, c.MessageID, operatorOf("ana"))
			return nil, err
		}),
		"SyncEndpoints": does(func(ctx context.Context, s *db.Store, name string) error {
			return s.SyncEndpoints(ctx, []callbacks.EndpointSpec{{Caller: name, Origin: "https://x.example.com:443", Waived: true}})
		}),
		"DisableEndpoint": onEndpoint(func(ctx context.Context, s *db.Store, id string) (any, error) {
			return nil, s.DisableEndpoint(ctx, id, operatorOf("ana"), "x")
		}),
		"EnableEndpoint": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			id := s.endpoint(t, true)
			require.NoError(t, s.store.DisableEndpoint(t.Context(), id, operatorOf("ana"), "x"))
			return func(ctx context.Context, l *db.Store) (any, error) {
				return l.EnableEndpoint(ctx, id, operatorOf("ana"))
			}
		},
		"AlertEndpoint": onEndpoint(func(ctx context.Context, s *db.Store, id string) (any, error) {
			return s.AlertEndpoint(ctx, id, time.Hour)
		}),
		"ToldOfEndpoint": onEndpoint(func(ctx context.Context, s *db.Store, id string) (any, error) { return nil, s.ToldOfEndpoint(ctx, id) }),

		// The console.
		"OpenSession": does(func(ctx context.Context, s *db.Store, name string) error {
			_, err := s.OpenSession(ctx, sessions.Session{Person: name, How: "dev"}, hashOf(name), time.Hour)
			return err
		}),
		"EndSessions": after(func(ctx context.Context, s *db.Store, name string) error {
			_, err := s.OpenSession(ctx, sessions.Session{Person: name, How: "dev"}, hashOf(name), time.Hour)
			return err
		}, func(ctx context.Context, s *db.Store, name string) error {
			_, err := s.EndSessions(ctx, name, "", operatorOf(name), "x")
			return err
		}),
		"AddPasskey": does(addPasskey),
		"ConfirmPasskey": onPasskey(func(ctx context.Context, s *db.Store, id string) error {
			return s.ConfirmPasskey(ctx, id, operatorOf("ana"))
		}),
		"RevokePasskey": onPasskey(func(ctx context.Context, s *db.Store, id string) error {
			return s.RevokePasskey(ctx, id, operatorOf("ana"))
		}),
		"UsedPasskey": onPasskey(func(ctx context.Context, s *db.Store, id string) error {
			return s.UsedPasskey(ctx, id, []byte(`{"n": 2}`))
		}),

		// Calls.
		"Claim": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			id := s.ready(t, "payroll-bot", "billing")
			return func(ctx context.Context, l *db.Store) (any, error) { return nil, claim(ctx, l, id) }
		},
		"AdvanceProven": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			id := prepare(t, s.store, verb{after: []string{"Decide", "Claim"}})
			return func(ctx context.Context, l *db.Store) (any, error) { return nil, beginOn(ctx, l, id) }
		},
		"EndCall": func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			id := prepare(t, s.store, verb{after: []string{"Decide", "Claim", "BeginExecution"}})
			return func(ctx context.Context, l *db.Store) (any, error) {
				_, err := l.EndAttempt(ctx, id, nil, execution.Nothing, incident.Evidence{}, verbs["FinishExecution"].do)
				return nil, err
			}
		},
	}
	maps.Copy(out, waiterWrites())
	for name, v := range verbs {
		if _, once := repeats["Advance, "+name]; !once {
			continue
		}
		out["Advance, "+name] = func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
			t.Helper()
			id := prepare(t, s.store, v)
			return func(ctx context.Context, l *db.Store) (any, error) {
				_, err := l.Advance(ctx, tickets.Ref{ID: id}, v.do)
				return nil, err
			}
		}
	}
	return out
}

// repeats lists what a retry returns, if that differs, after a first call whose response was lost. The result tells the
// caller that the change was made. Only transitions that [db.Store.Advance] runs directly are here. The others have
// their own methods, or record each refusal.
var repeats = map[string]string{
	"OpenSlackSession": "not_found", // the link works once
	// A passkey answers a challenge that counts once: the same one never comes again.
	"AddPasskey": "duplicate key", "OpenSession": "duplicate key", // nor does a session
	"RecordAttempt": "conflict", "RecordAttempt, in vain": "conflict",
	// People are told an hour later of an endpoint that fails, and at the next look of one that is disabled.
	"AlertEndpoint":    "false",
	"EndSlackLink":     "not_found",
	"Advance, Abandon": "conflict", "Advance, Answer": "conflict", "Advance, Cancel": "", "Advance, Escalate": "conflict",
	"Advance, Expire": "conflict", "Advance, FinishExecution": "conflict", "Advance, Release": "conflict", "Advance, Remind": "conflict",
	"Advance, Resolve": "conflict", "Advance, Shred": "shredded", "Advance, Supersede": "already_final",
	"AdvanceInbound": "already handled", "AdvanceProven": "conflict", "EndCall": "conflict",
	// The sweeper finds what this process has claimed and is not at.
	"Claim": "conflict",
	// The lease ends, and the message is looked for before it is sent again.
	"ClaimPost": "false", "ClaimPlace": "false",
	// If a process dies after it stored a Slack request, the inbox finishes it.
	"TakeInbound":    errNotMine.Error(),
	"PutSlackTokens": errNotMine.Error(), // those that are there are read then
	"ConfirmPasskey": "not_found", "RevokePasskey": "not_found",
	"ConfirmSlackLink": "not_found", "LinkSlack": "not_found",
}

// after is does with something done before, undisturbed.
func after(first, then func(ctx context.Context, s *db.Store, name string) error) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		name := s.name()
		require.NoError(t, first(t.Context(), s.store, name))
		return func(ctx context.Context, l *db.Store) (any, error) { return nil, then(ctx, l, name) }
	}
}

var errNotMine = errors.New("somebody else has it")

func mine(ok bool, err error) error {
	if err == nil && !ok {
		return errNotMine
	}
	return err
}

func hashOf(name string) []byte {
	sum := sha256.Sum256([]byte(name))
	return sum[:]
}

func offerLink(ctx context.Context, s *db.Store, name string) error {
	return s.OfferSlackLink(ctx, sessions.SlackAccount{User: name, Team: "T0", Name: name}, hashOf(name), time.Hour)
}

func offerLogin(ctx context.Context, s *db.Store, name string) error {
	return s.OfferSlackLogin(ctx, sessions.SlackAccount{User: name, Team: "T0"}, name, hashOf(name), time.Hour)
}

// onLink is a write about a link that waits to be confirmed.
func onLink(do func(ctx context.Context, s *db.Store, id string) error) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		name := s.name()
		require.NoError(t, offerLink(t.Context(), s.store, name))
		l, err := s.store.LinkSlack(t.Context(), hashOf(name), name, "", operatorOf(name))
		require.NoError(t, err)
		return func(ctx context.Context, lossy *db.Store) (any, error) { return nil, do(ctx, lossy, l.ID) }
	}
}

func addPasskey(ctx context.Context, s *db.Store, name string) error {
	_, err := s.AddPasskey(ctx, sessions.Passkey{Person: name, Label: "key", CredentialID: []byte(name), Credential: []byte(`{}`)}, operatorOf(name))
	return err
}

// onPasskey is a write about a passkey that waits to be confirmed.
func onPasskey(do func(ctx context.Context, s *db.Store, id string) error) write {
	return func(t *testing.T, s *stand) func(context.Context, *db.Store) (any, error) {
		t.Helper()
		name := s.name()
		require.NoError(t, addPasskey(t.Context(), s.store, name))
		keys, err := s.store.Passkeys(t.Context(), name)
		require.NoError(t, err)
		require.Len(t, keys, 1)
		return func(ctx context.Context, lossy *db.Store) (any, error) { return nil, do(ctx, lossy, keys[0].ID) }
	}
}

func keyOf(name string) string { return hex.EncodeToString(hashOf(name)) }
