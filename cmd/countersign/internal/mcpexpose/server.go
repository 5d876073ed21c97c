// Package mcpexpose serves an MCP server that speaks stdio over Streamable HTTP, so that Countersign can gate it.
package mcpexpose

import (
	"context"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/signal"
	"syscall"
	"time"

	"countersign/internal/mcp/mcptool"
)

// Path is the path of the endpoint.
const Path = "/mcp"

const (
	// maxBody is twice the largest body that the gate accepts.
	maxBody = 32 << 20
	// The pause before a restart doubles from minPause to maxPause. A run that lasts maxPause resets it.
	minPause, maxPause = 100 * time.Millisecond, 10 * time.Second
	// restartWait is how long a request waits for the program to come back.
	restartWait = 15 * time.Second
	// maxFailedStarts is the number of failed starts in a row after which requests no longer wait out the pause.
	maxFailedStarts = 3
	// drainTimeout is how long a shutdown waits for calls that were sent.
	drainTimeout = 30 * time.Second
)

// errKeepsExiting starts the message that the gate's MCP client recognizes.
var errKeepsExiting = errors.New(mcptool.KeepsExiting)

// Config says what to serve. All fields are required.
type Config struct {
	// Command is the program and its arguments. No shell is run.
	Command []string
	// Token is what clients must send as Authorization: Bearer.
	Token string
	// Stderr gets the program's standard error, and Log one line for each event. Both are used concurrently.
	Stderr io.Writer
	Log    func(string)
	// Ready is called once, when the program has first completed the handshake.
	Ready func()
}

type server struct {
	Config
	// running offers the current process to requests. It offers none during a restart.
	running chan *process
	// failing offers the reason between the starts of a program that keeps exiting.
	failing chan error
}

// Serve runs the program and serves it until ctx ends or SIGHUP arrives. It restarts a program that exits, but fails if
// the first run does not complete the handshake. It closes the listener.
func Serve(ctx context.Context, listener net.Listener, c Config) error {
	defer func() { _ = listener.Close() }()
	// The program has its own process group, so a closed terminal does not end it. Under nohup, both keep running.
	if !signal.Ignored(syscall.SIGHUP) {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	life, end := context.WithCancel(context.WithoutCancel(ctx)) // the program outlasts ctx until its calls are answered
	defer end()
	started := context.AfterFunc(ctx, end)
	first, err := start(life, c)
	if !started() && err != nil {
		return nil // interrupted
	} else if err != nil {
		return fmt.Errorf("start %s: %w", c.Command[0], err)
	}
	s := &server{Config: c, running: make(chan *process), failing: make(chan error)}
	web := &http.Server{Handler: s, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute}
	failed, stopped := make(chan error, 1), make(chan struct{})
	go func() { failed <- web.Serve(listener) }()
	go func() { defer close(stopped); s.supervise(life, first) }()
	c.Ready()
	select {
	case err = <-failed:
	case <-ctx.Done():
	}
	draining, cancel := context.WithTimeout(life, drainTimeout)
	defer cancel()
	_ = web.Shutdown(draining) // calls that remain end with the program
	end()
	<-stopped
	return err
}

// supervise keeps the program running until ctx ends, and then waits for it to exit.
func (s *server) supervise(ctx context.Context, p *process) {
	failedStarts := 0
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		var err error
		if p == nil {
			p, err = start(ctx, s.Config)
		}
		if failedStarts++; p != nil {
			failedStarts = 0
			young := time.NewTimer(maxPause)
			if err, p = s.offer(p), nil; !young.Stop() {
				pause = minPause
			}
		}
		if ctx.Err() != nil {
			return
		}
		s.Log(fmt.Sprintf("%s stopped: %v; restarting it in %s", s.Command[0], err, pause))
		waiting, cancel := context.WithTimeout(ctx, pause)
		for failedStarts >= maxFailedStarts && waiting.Err() == nil {
			select {
			case s.failing <- fmt.Errorf("%w, and the request was not sent: %w", errKeepsExiting, err):
			case <-waiting.Done():
			}
		}
		<-waiting.Done()
		cancel()
	}
}

// offer hands a process to requests until it exits, and returns why it did.
func (s *server) offer(p *process) error {
	for {
		select {
		case s.running <- p:
		case <-p.done:
			return p.exit
		}
	}
}

// ServeHTTP passes one message to the program. It keeps no sessions, so a restart does not affect later requests.
func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte("Bearer "+s.Token)) != 1:
		w.Header().Set("WWW-Authenticate", "Bearer")
		http.Error(w, "send the token as Authorization: Bearer", http.StatusUnauthorized)
	case r.Header.Get("Origin") != "":
		http.Error(w, "requests from web pages are not accepted", http.StatusForbidden)
	case r.URL.Path != Path && r.URL.Path != Path+"/":
		http.Error(w, "the endpoint is "+Path, http.StatusNotFound)
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "send each message as a POST", http.StatusMethodNotAllowed)
	default:
		s.post(w, r)
	}
}

func (s *server) post(w http.ResponseWriter, r *http.Request) {
	var request message
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	if err != nil || json.Unmarshal(body, &request) != nil {
		http.Error(w, fmt.Sprintf("the body must be one JSON-RPC message of at most %d MiB", maxBody>>20), http.StatusBadRequest)
		return
	}
	if request.Method == "" || request.ID == nil { // the handshake and the ids are this server's own
		w.WriteHeader(http.StatusAccepted)
		return
	}
	response, err := s.forward(r.Context(), request)
	switch {
	case errors.Is(err, errKeepsExiting):
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = w.Write(message{ID: request.ID, Error: mcptool.Encode(map[string]any{"code": -32603, "message": err.Error()})}.line()) // the client has left
	case errors.Is(err, errNotSent):
		http.Error(w, "the program is not running, and the request was not sent", http.StatusServiceUnavailable)
	case err != nil:
		// The program may have acted. The gate would take any status for a failure, so the request gets no response.
		panic(http.ErrAbortHandler)
	default:
		response.ID = request.ID
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(response.line()) // the client has left
	}
}

// forward sends a request to at most one run of the program.
func (s *server) forward(ctx context.Context, request message) (message, error) {
	waiting, cancel := context.WithTimeout(ctx, restartWait)
	defer cancel()
	for {
		select {
		case <-waiting.Done():
			return message{}, errNotSent
		case err := <-s.failing:
			return message{}, err
		case p := <-s.running:
			switch {
			case p.greeting != nil && request.Method == "initialize":
				return message{Result: p.greeting}, nil
			case p.greeting != nil && request.Method == "server/discover":
				return message{Error: noSuchMethod}, nil
			}
			if response, err := p.call(ctx, request.Method, request.Params); !errors.Is(err, errNotSent) {
				return response, err
			}
		}
	}
}
