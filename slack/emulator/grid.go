package emulator

import (
	"cmp"
	"strings"
)

// inTeam checks the team_id argument, which list methods require with an org-wide token.
func (c *call) inTeam() error {
	team := c.str("team_id")
	switch {
	case !c.cfg.OrgInstall:
		return nil
	case team == "":
		return &apiError{code: "missing_argument", extra: object{"response_metadata": object{"messages": []string{"[ERROR] missing required field: team_id"}}}}
	case !c.hasTeam(team):
		return fail("team_access_not_granted")
	}
	return nil
}

// hasTeam reports whether an org-wide install has access to a workspace.
func (s *Server) hasTeam(team string) bool {
	for _, ch := range s.channels {
		if ch.TeamID == team {
			return true
		}
	}
	return team == s.cfg.TeamID
}

// listedTeam is the workspace that a list method is about. Slack ignores team_id unless the
// token is org-wide.
func (c *call) listedTeam() string {
	if c.cfg.OrgInstall {
		return c.str("team_id")
	}
	return c.cfg.TeamID
}

func (s *Server) teamOf(ch *channel) string { return cmp.Or(ch.TeamID, s.cfg.TeamID) }

// payloadTeam is the "team" of an interaction: null with an org-wide install.
func (s *Server) payloadTeam() any {
	if s.cfg.OrgInstall {
		return nil
	}
	return object{"id": s.cfg.TeamID, "domain": s.cfg.TeamDomain}
}

// describeView adds a view to a payload. For a user of another workspace, such as in a shared channel, the payload's team
// is then the user's. Only app_installed_team_id names the app's.
func (s *Server) describeView(payload object, u *User, v *view) {
	wired := s.wireView(v)
	if s.cfg.OmitUntouched {
		wired["state"] = object{"values": v.touchedValues()}
	}
	if u.TeamID != s.cfg.TeamID && !s.cfg.OrgInstall {
		payload["team"], wired["team_id"] = object{"id": u.TeamID, "domain": strings.ToLower(u.TeamID)}, u.TeamID
	}
	payload["view"] = wired
}

// installedTeam is the team_id of an event's authorization: null with an org-wide install.
func (s *Server) installedTeam() any {
	if s.cfg.OrgInstall {
		return nil
	}
	return s.cfg.TeamID
}
