// Package mcpbridge connects an MCP host that speaks stdio to a Countersign server.
package mcpbridge

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

const (
	// maxLine bounds a message from the host, and maxRequests the requests in flight.
	maxLine     = 16 << 20
	maxRequests = 256
)

// Config says where messages go.
type Config struct {
	// Endpoint is the URL of /mcp or /mcp/<name>.
	Endpoint string
	// Key returns the caller's key. It is called for each request, so that a token file can be rotated.
	Key func() (string, error)
	// Transport sends the requests. Nil: the default transport.
	Transport http.RoundTripper
	// Log gets one line for each failure.
	Log func(error)
}

type bridge struct {
	Config

	mu      sync.Mutex
	out     io.Writer
	version string // agreed in initialize
	cancels map[jsonrpc.ID]context.CancelFunc
	tools   map[string]json.RawMessage // the definitions of the last list, by name
}

// Run passes each line of in to the server, and writes the server's messages to out. It never repeats a request
// that the server may have acted on. It returns when ctx ends, or when in has ended and all requests are answered.
func Run(ctx context.Context, c Config, in io.Reader, out io.Writer) error {
	b := &bridge{Config: c, out: out, cancels: make(map[jsonrpc.ID]context.CancelFunc)}
	done := make(chan error, 1)
	go func() { done <- b.read(ctx, in) }() // a read of stdin cannot be interrupted
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return nil
	}
}

func (b *bridge) read(ctx context.Context, in io.Reader) error {
	var running sync.WaitGroup
	defer running.Wait()
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		line := bytes.TrimSpace(lines.Bytes())
		if len(line) == 0 {
			continue
		}
		message, err := jsonrpc.DecodeMessage(bytes.Clone(line))
		if err != nil {
			b.writeLine([]byte(`{"jsonrpc":"2.0","id":null,"error":{"code":-32700,"message":"the line is not a JSON-RPC message; send one message on each line"}}`))
		}
		// The server keeps no session and sends no requests, so it needs neither notifications nor responses.
		if request, ok := message.(*jsonrpc.Request); ok && request.IsCall() {
			b.start(ctx, request, &running)
		} else if ok && request.Method == "notifications/cancelled" {
			b.cancel(request.Params)
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("read standard input: %w", err)
	}
	return nil
}

// start forwards a request in the background, because a tool call may wait for minutes.
func (b *bridge) start(ctx context.Context, request *jsonrpc.Request, running *sync.WaitGroup) {
	ctx, cancel := context.WithCancel(ctx)
	b.mu.Lock()
	full := len(b.cancels) >= maxRequests
	if !full {
		b.cancels[request.ID] = cancel
	}
	b.mu.Unlock()
	if full {
		cancel()
		b.fail(request, errors.New("too many requests are waiting; this one was not sent"))
		return
	}
	running.Go(func() {
		defer cancel()
		response, err := b.send(ctx, request)
		b.mu.Lock()
		delete(b.cancels, request.ID)
		b.mu.Unlock()
		if err == nil {
			b.write(response)
		} else if ctx.Err() == nil {
			b.fail(request, err)
		}
	})
}

// cancel ends the HTTP request that a notification names. Its ticket goes on.
func (b *bridge) cancel(params json.RawMessage) {
	var cancelled mcp.CancelledParams
	if json.Unmarshal(params, &cancelled) != nil {
		return
	}
	id, err := jsonrpc.MakeID(cancelled.RequestID)
	b.mu.Lock()
	defer b.mu.Unlock()
	if cancel := b.cancels[id]; err == nil && cancel != nil {
		cancel()
	}
}

// forward sends one request and passes on its notifications. Each request has its own SDK connection, so that one
// failure does not end the others.
func (b *bridge) forward(ctx context.Context, request *jsonrpc.Request) (*jsonrpc.Response, error) {
	transport := &mcp.StreamableClientTransport{
		Endpoint: b.Endpoint, MaxRetries: -1, DisableStandaloneSSE: true,
		HTTPClient: &http.Client{ //nolint:forbidigo // a command-line client of the user's own server
			Transport:     authorizer{b, request}, //nolint:forbidigo // the bridge is a client of the gate, like package client
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	conn, err := transport.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.Write(ctx, request); err != nil {
		return nil, err
	}
	for {
		message, err := conn.Read(ctx)
		if err != nil {
			return nil, err
		}
		if response, ok := message.(*jsonrpc.Response); ok {
			b.noteVersion(request, response)
			b.noteTools(request, response)
			return response, transportError(response)
		}
		b.write(message)
	}
}

// transportError returns the error of a response that the SDK made up because the stream broke.
func transportError(response *jsonrpc.Response) error {
	if _, fromServer := errors.AsType[*jsonrpc.Error](response.Error); fromServer {
		return nil
	}
	return response.Error
}

func (b *bridge) noteVersion(request *jsonrpc.Request, response *jsonrpc.Response) {
	var result struct{ ProtocolVersion string }
	if request.Method == "initialize" && json.Unmarshal(response.Result, &result) == nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.version = result.ProtocolVersion
	}
}

// fail answers a request that got no response. An error that the server sent with an HTTP error status is passed on.
func (b *bridge) fail(request *jsonrpc.Request, err error) {
	if refusal, ok := errors.AsType[*serverError](err); ok {
		b.write(&jsonrpc.Response{ID: request.ID, Error: &refusal.wire})
		return
	}
	text := "Countersign did not answer: " + err.Error() + "."
	if refused, ok := errors.AsType[*refusedError](err); ok {
		text = refused.Error()
	} else if request.Method == "tools/call" {
		text += " The call may have a ticket already. Repeat it with the same arguments to get that ticket's outcome."
	}
	b.Log(errors.New(text))
	b.write(&jsonrpc.Response{ID: request.ID, Error: &jsonrpc.Error{Code: jsonrpc.CodeInternalError, Message: text}})
}

func (b *bridge) write(message jsonrpc.Message) {
	line, err := jsonrpc.EncodeMessage(message)
	if err != nil {
		b.Log(err)
		return
	}
	b.writeLine(line)
}

func (b *bridge) writeLine(line []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, err := b.out.Write(append(line, '\n')); err != nil {
		b.Log(fmt.Errorf("write to standard output: %w", err))
	}
}
