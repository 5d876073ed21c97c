package emulator

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"strings"
	"time"
)

// wireUser returns a person as users.info shows them. It has all of Slack's fields, because their size decides
// whether a client can read a page of users.
func (c *call) wireUser(u *User) object {
	o := object{
		"id": u.ID, "team_id": u.TeamID, "name": u.Name, "deleted": u.Deleted, "profile": c.wireProfile(u),
		"is_bot": u.IsBot, "is_app_user": u.IsAppUser, "is_stranger": u.IsStranger, "is_invited_user": u.IsInvited, "updated": c.now.Unix(),
	}
	if !u.Deleted { // Slack leaves these out for a deactivated account
		maps.Copy(o, object{
			"real_name": u.RealName, "color": strings.TrimPrefix(u.Color, "#"), "is_email_confirmed": !u.EmailUnconfirmed && !u.IsBot,
			"is_restricted": u.IsRestricted || u.IsUltraRestricted, "is_ultra_restricted": u.IsUltraRestricted,
			"is_admin": false, "is_owner": false, "is_primary_owner": false, "has_2fa": false, "who_can_share_contact_card": "EVERYONE",
			"tz": "Etc/UTC", "tz_label": "Coordinated Universal Time", "tz_offset": 0,
		})
		if zone, err := time.LoadLocation(u.TimeZone); err == nil && u.TimeZone != "" {
			o["tz"] = u.TimeZone
			o["tz_label"], o["tz_offset"] = c.now.In(zone).Zone()
		}
	}
	inOwnGrid := c.cfg.EnterpriseID != "" && u.TeamID == c.cfg.TeamID
	if u.EnterpriseUserID != "" || inOwnGrid {
		o["enterprise_user"] = object{
			"id": cmp.Or(u.EnterpriseUserID, u.ID), "enterprise_id": cmp.Or(u.EnterpriseID, c.cfg.EnterpriseID), "enterprise_name": c.cfg.EnterpriseName,
			"is_admin": false, "is_owner": false, "is_primary_owner": false, "teams": u.teams(),
		}
	}
	return o
}

// wireProfile returns a person's profile. The address needs its own scope.
func (c *call) wireProfile(u *User) object {
	first, last, _ := strings.Cut(u.RealName, " ")
	hash := sha256.Sum256([]byte(u.ID))
	profile := object{
		"real_name": u.RealName, "real_name_normalized": u.RealName, "first_name": first, "last_name": last,
		"display_name": u.Name, "display_name_normalized": u.Name, "title": u.Title, "team": u.TeamID, "phone": "", "skype": "", "fields": nil,
		"status_text": u.Status, "status_text_canonical": "", "status_emoji": "", "status_emoji_display_info": []any{}, "status_expiration": 0,
		"huddle_state": "default_unset", "huddle_state_expiration_ts": 0, "avatar_hash": fmt.Sprintf("%x", hash[:6]),
	}
	for _, size := range []int{24, 32, 48, 72, 192, 512} {
		profile[fmt.Sprintf("image_%d", size)] = fmt.Sprintf("https://avatars.example.com/%s/%x_%d.png?fallback=%x", u.TeamID, hash, size, hash[:16])
	}
	if c.need("users:read.email") == nil && u.Email != "" && !u.IsStranger {
		profile["email"] = u.Email
	}
	return profile
}
