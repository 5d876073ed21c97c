package emulator

import (
	"context"
	"fmt"
	"io"
)

// RunStandalone serves a workspace on addr, a loopback address such as "127.0.0.1:7400", until ctx ends. It writes its
// address and an app's settings to out. A zero cfg.Workspace becomes [Demo]. It implements the command that runs the
// emulator for other programs.
func RunStandalone(ctx context.Context, addr string, out io.Writer, cfg Config) error {
	if cfg.Workspace.Users == nil && cfg.Workspace.Channels == nil && cfg.Workspace.UserGroups == nil {
		cfg.Workspace = Demo()
	}
	s := New(cfg)
	defer s.Close()
	base, err := s.Start(ctx, addr)
	if err != nil {
		return err
	}
	if _, err := io.WriteString(out, s.greeting(base, cfg)); err != nil {
		return fmt.Errorf("write where the emulator is: %w", err)
	}
	<-ctx.Done()
	return nil
}

// greeting prints only the built-in secrets, which are public.
func (s *Server) greeting(base string, given Config) string {
	known := func(given, used Secret) string {
		if given != "" {
			return "(as configured)"
		}
		return string(used)
	}
	return fmt.Sprintf(`A local Slack for tests. Open it in a browser: %s/
Web API base URL:     %s/api/
bot token:            %s
app-level token:      %s
signing secret:       %s
interactions go to:   %s
events go to:         %s
slash commands go to: %s
Change any of it while it runs with POST %s/_emulator/...; see slack/emulator/README.md in the repository.
`, base, base, known(given.BotToken, s.cfg.BotToken), known(given.AppToken, s.cfg.AppToken), known(given.SigningSecret, s.cfg.SigningSecret),
		orNowhere(s.cfg.InteractionsURL, s.cfg.SocketMode), orNowhere(s.cfg.EventsURL, s.cfg.SocketMode), orNowhere(s.cfg.CommandsURL, s.cfg.SocketMode), base)
}

func orNowhere(url string, sockets bool) string {
	switch {
	case sockets:
		return "the web sockets of Socket Mode"
	case url == "":
		return "nobody yet"
	default:
		return url
	}
}
