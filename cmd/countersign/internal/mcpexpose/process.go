package mcpexpose

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"time"

	"countersign/internal/deadline"
	"countersign/internal/mcp/mcptool"
)

const (
	// maxLine bounds a message from the program.
	maxLine = 64 << 20
	// startTimeout is long because a launcher may first download the server.
	startTimeout = 5 * time.Minute
	// stopTimeout is how long a program may take to exit after its input is closed.
	stopTimeout = 2 * time.Second
)

var (
	errNotSent = errors.New("the request did not reach the program")
	errNoReply = errors.New("the program did not respond")
)

type message mcptool.Message

// line encodes the message without line breaks, and ends it with one.
func (m message) line() []byte {
	m.Version = "2.0"
	return append(mcptool.Encode(m), '\n')
}

var noSuchMethod = json.RawMessage(`{"code":-32601,"message":"the method is not supported"}`)

// process is one run of the program.
type process struct {
	// greeting is the result of initialize. It is nil for a program that speaks only the stateless revision.
	greeting json.RawMessage
	stop     context.CancelFunc
	input    chan []byte
	// done is closed when the program has exited and its output is read. exit then says why.
	done chan struct{}
	exit error

	mu      sync.Mutex
	lastID  int64
	pending map[string]chan message
}

// start runs the program and completes the handshake. The program ends with ctx.
func start(ctx context.Context, c Config) (*process, error) {
	ctx, stop := context.WithCancel(ctx)
	p := &process{stop: stop, input: make(chan []byte), done: make(chan struct{}), pending: make(map[string]chan message)}
	cmd := exec.CommandContext(ctx, c.Command[0], c.Command[1:]...) //nolint:gosec // the operator names the program
	output, stdout := io.Pipe()
	stdin, err := cmd.StdinPipe()
	if err == nil {
		cmd.Stdout, cmd.Stderr, cmd.Cancel, cmd.WaitDelay = stdout, c.Stderr, stdin.Close, stopTimeout
		inGroup(cmd)
		err = cmd.Start()
	}
	if err != nil {
		stop()
		return nil, err
	}
	exited := make(chan error, 1)
	go func() {
		err := cmd.Wait()
		killGroup(cmd)
		stop()
		_ = stdout.Close() // it never fails
		exited <- err
	}()
	go p.write(ctx, stdin)
	go func() {
		err := p.read(ctx, output, c.Log)
		stop()
		_ = output.Close() // so that Wait does not block on the rest
		if p.exit = errors.Join(err, <-exited); p.exit == nil {
			p.exit = errors.New("exit status 0")
		}
		close(p.done)
	}()
	if err := p.initialize(ctx); err != nil {
		stop()
		<-p.done
		return nil, fmt.Errorf("%w (%w); the command must be an MCP server that speaks on standard input and output", err, p.exit)
	}
	return p, nil
}

// initialize declares no capabilities, so the program must not ask for sampling, roots or input.
func (p *process) initialize(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	const client = `{"name":"countersign","version":"1"}`
	reply, err := p.call(ctx, "initialize", []byte(`{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":`+client+`}`))
	if err != nil {
		return errNoReply
	}
	if reply.Error == nil {
		p.greeting = reply.Result
		return p.send(ctx, message{Method: "notifications/initialized"})
	}
	discovered, err := p.call(ctx, "server/discover", []byte(`{"_meta":{"io.modelcontextprotocol/protocolVersion":"`+mcptool.Stateless+
		`","io.modelcontextprotocol/clientCapabilities":{},"io.modelcontextprotocol/clientInfo":`+client+`}}`))
	if err != nil || discovered.Error != nil {
		return fmt.Errorf("the program refused initialize: %.200s", reply.Error)
	}
	return nil
}

// call sends a request once, under an id of its own, because clients reuse each other's ids. Only errNotSent means that
// the program has not seen it.
func (p *process) call(ctx context.Context, method string, params json.RawMessage) (message, error) {
	reply := make(chan message, 1)
	p.mu.Lock()
	p.lastID++
	id := strconv.FormatInt(p.lastID, 10)
	p.pending[id] = reply
	p.mu.Unlock()
	defer p.take(id)
	if err := p.send(ctx, message{ID: json.RawMessage(id), Method: method, Params: params}); err != nil {
		return message{}, err
	}
	select {
	case m := <-reply:
		return m, nil
	case <-ctx.Done():
	case <-p.done:
	}
	if len(reply) > 0 { // the program responded, and then exited
		return <-reply, nil
	}
	return message{}, errNoReply
}

// take removes a request from those that wait. It returns nil if it was not among them.
func (p *process) take(id string) chan message {
	p.mu.Lock()
	defer p.mu.Unlock()
	reply := p.pending[id]
	delete(p.pending, id)
	return reply
}

func (p *process) send(ctx context.Context, m message) error {
	select {
	case p.input <- m.line():
		return nil
	case <-ctx.Done():
	case <-p.done:
	}
	return errNotSent
}

func (p *process) write(ctx context.Context, stdin io.Writer) {
	for ctx.Err() == nil {
		select {
		case line := <-p.input:
			if _, err := stdin.Write(line); err != nil {
				p.stop()
			}
		case <-ctx.Done():
		}
	}
}

// read passes each response to its request until the output ends. Many servers also log there.
func (p *process) read(ctx context.Context, output io.Reader, log func(string)) error {
	lines := bufio.NewScanner(output)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		var m message
		malformed := json.Unmarshal(lines.Bytes(), &m) != nil
		if string(m.Error) == "null" {
			m.Error = nil
		}
		switch {
		case malformed || m.Method == "" && m.Result == nil && m.Error == nil:
			if text := strings.TrimSpace(lines.Text()); text != "" {
				log(fmt.Sprintf("the program printed: %.500s", text))
			}
		case m.Method == "":
			if reply := p.take(strings.Trim(string(m.ID), `"`)); reply != nil {
				reply <- m
			}
		case m.ID != nil:
			go p.respond(ctx, m) // the program may not read until its output is read
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("a message is larger than %d MiB: %w", maxLine>>20, err)
	}
	return nil
}

// respond answers a ping, and refuses any other request of the program.
func (p *process) respond(ctx context.Context, request message) {
	ctx, cancel := context.WithTimeout(ctx, deadline.Of(stopTimeout))
	defer cancel()
	response := message{ID: request.ID, Error: noSuchMethod}
	if request.Method == "ping" {
		response = message{ID: request.ID, Result: json.RawMessage(`{}`)}
	}
	_ = p.send(ctx, response) // a program that does not read needs no response
}
