package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Event is one step in a ticket's history.
type Event struct {
	// TicketID is the event's ticket.
	TicketID string `json:"ticket_id"`
	// Sequence is the ticket's version after the event.
	Sequence int64     `json:"sequence"`
	Type     string    `json:"type"`
	At       time.Time `json:"at"`
	State    State     `json:"state"`
	Done     bool      `json:"done"`
	Actor    Actor     `json:"actor"`
	Data     EventData `json:"data"`
	// Cursor lets AllEvents resume after this event.
	Cursor string `json:"-"`
	// Raw is the JSON as received.
	Raw json.RawMessage `json:"-"`
}

// EventReset is the type of an event that says that earlier events are no longer available. Read the tickets again when
// you receive it.
const EventReset = "reset"

// Actor is who caused an event. Name is empty if the service acted on its own.
type Actor struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	Via  string `json:"via"`
}

// EventData holds an event's details. The event's type determines which fields are set. Event.Raw has the complete
// JSON.
type EventData struct {
	Decision     *Decision       `json:"decision"`
	Progress     *Progress       `json:"progress"`
	Question     *Question       `json:"question"`
	Stage        int             `json:"stage"`
	Round        int             `json:"round"`
	Number       int             `json:"number"`
	Asked        []string        `json:"asked"`
	SupersededBy string          `json:"superseded_by"`
	Reason       string          `json:"reason"`
	Error        *TicketProblem  `json:"error"`
	Refusal      *Refusal        `json:"refusal"`
	Result       *ResultDocument `json:"result"`
	Delivery     *Delivery       `json:"delivery"`
}

// Progress is a stage's tally after an event.
type Progress struct {
	Needed        int `json:"needed"`
	Have          int `json:"have"`
	Denials       int `json:"denials"`
	DenialsNeeded int `json:"denials_needed"`
}

// Refusal is an attempted action and why it was refused.
type Refusal struct {
	Tried   string `json:"tried"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// Delivery is one attempt to post an event to the callback URL. Status is 0 if there was no response.
type Delivery struct {
	Sequence   int64      `json:"sequence"`
	Number     int        `json:"number"`
	Status     int        `json:"status"`
	DurationMS int64      `json:"duration_ms"`
	Error      string     `json:"error"`
	NextAt     *time.Time `json:"next_at"`
}

// Events streams a ticket's events after a sequence number, or all of them for 0. It uses server-sent events, and
// reconnects without gaps or duplicates. It ends after the final event, when the context ends, or on a permanent error.
func (c *Client) Events(ctx context.Context, id string, after int64) iter.Seq2[Event, error] {
	cursor := ""
	if after > 0 {
		cursor = strconv.FormatInt(after, 10)
	}
	return func(yield func(Event, error) bool) {
		last := after
		c.stream(ctx, ticketPath(id)+"/events", cursor, func(e Event, err error) bool {
			switch {
			case err != nil:
			case e.Type == EventReset: // the sequence may start again
				last, _ = strconv.ParseInt(e.Cursor, 10, 64)
			case e.Sequence <= last:
				return true
			default:
				last = e.Sequence
			}
			e.TicketID = id
			return yield(e, err)
		})
	}
}

// AllEvents streams the events of all visible tickets after a cursor, or from now if the cursor is empty. An event may
// arrive more than once, or after a later event of its ticket, so compare TicketID and Sequence. Keep Event.Cursor to resume
// later.
func (c *Client) AllEvents(ctx context.Context, cursor string) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) { c.stream(ctx, "/v1/events", cursor, yield) }
}

const (
	// quiet is how long a stream may say nothing: the server sends a comment every 15 seconds.
	quiet       = 50 * time.Second
	maxLine     = 4 << 20
	defaultBack = 3 * time.Second
)

// errStreamOver ends a stream for good.
var errStreamOver = errors.New("the stream is over")

// stream keeps an event stream open and passes on its events.
func (c *Client) stream(ctx context.Context, path, cursor string, yield func(Event, error) bool) {
	s := &stream{cursor: cursor, back: defaultBack, yield: yield}
	failures := 0
	for {
		before := s.count
		err := s.read(ctx, c, path)
		switch {
		case errors.Is(err, errStreamOver):
			return
		case ctx.Err() != nil:
			yield(Event{}, ctx.Err())
			return
		case err != nil && (!temporary(err) || s.count == 0 && errors.Is(err, errAddress)):
			yield(Event{}, err)
			return
		case s.done && s.count > before:
			sleep(ctx, min(s.back, firstPause)) // the stream ended with the ticket; the next request confirms that
			continue
		case s.count > before:
			failures = 0
		}
		failures++
		sleep(ctx, min(max(s.back, asked(err))*time.Duration(min(failures, 10)), longestRetryAfter))
	}
}

type stream struct {
	cursor string
	back   time.Duration // before a new connection
	count  int           // events so far
	done   bool          // the last of them is final
	yield  func(Event, error) bool
}

// read makes one connection and reads it to its end.
func (s *stream) read(ctx context.Context, c *Client, path string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(quiet, cancel)
	defer idle.Stop()
	r := request{method: http.MethodGet, path: path, header: http.Header{"Accept": {"text/event-stream"}}}
	if s.cursor != "" {
		r.header.Set("Last-Event-ID", s.cursor)
	}
	res, err := c.send(ctx, r)
	if err != nil {
		return r.explain(err)
	}
	defer func() { _ = res.Body.Close() }() // it was read as far as it is wanted
	switch {
	case res.StatusCode == http.StatusNoContent:
		return errStreamOver
	case res.StatusCode != http.StatusOK:
		body, _ := io.ReadAll(io.LimitReader(res.Body, 64<<10))
		return r.explain(problemOf(res.StatusCode, res.Header, body, c.now()))
	case !strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream"):
		return r.explain(&ProblemError{Status: res.StatusCode, Detail: "the response is not an event stream: is the address right?"})
	}
	return s.parse(bufio.NewReader(res.Body), func() { idle.Reset(quiet) })
}

// parse reads events as WHATWG HTML section 9.2.6 has them.
func (s *stream) parse(from *bufio.Reader, alive func()) error {
	var f frame
	for {
		line, err := readLine(from)
		if err != nil {
			return fmt.Errorf("read events: %w", plain(err))
		}
		alive()
		if line != "" {
			if f.take(line, &s.back); f.size > maxLine {
				return errors.New("read events: an event is too long")
			}
			continue
		}
		if err := s.dispatch(f); err != nil {
			return err
		}
		f = frame{}
	}
}

// frame is one event as it comes over the wire.
type frame struct {
	id    *string
	event string
	data  []string
	size  int
}

func (f *frame) take(line string, back *time.Duration) {
	f.size += len(line) + 1
	name, value, _ := strings.Cut(line, ":")
	value = strings.TrimPrefix(value, " ")
	switch name {
	case "id":
		f.id = &value
	case "event":
		f.event = value
	case "data":
		f.data = append(f.data, value)
	case "retry":
		if n, err := strconv.ParseUint(value, 10, 31); err == nil {
			*back = min(time.Duration(n)*time.Millisecond, longestPause)
		}
	}
}

func (s *stream) dispatch(f frame) error {
	if f.id != nil {
		s.cursor = *f.id
	}
	var e Event
	switch {
	case f.event == EventReset:
		e = Event{Type: EventReset}
	case len(f.data) == 0:
		return nil
	default:
		raw := strings.Join(f.data, "\n")
		if err := json.Unmarshal([]byte(raw), &e); err != nil {
			return errors.New("read events: an event is not JSON")
		}
		e.Raw = json.RawMessage(raw)
	}
	e.Cursor = s.cursor
	s.count, s.done = s.count+1, e.Done
	if !s.yield(e, nil) {
		return errStreamOver
	}
	return nil
}

// readLine reads a line without its end, which is LF or CRLF.
func readLine(from *bufio.Reader) (string, error) {
	var out []byte
	for {
		part, err := from.ReadSlice('\n')
		out = append(out, part...)
		switch {
		case err == nil:
			return strings.TrimRight(string(out), "\r\n"), nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return "", err
		case len(out) > maxLine:
			return "", errors.New("a line is too long")
		}
	}
}
