package ticketlist_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/api/ticketlist"
	"countersign/db/dbtest"
)

func TestSearchIgnoresTypographyAndFindsWordsWithoutSpaces(t *testing.T) {
	t.Parallel()
	f := setup(t, dbtest.Database(t))
	ids := make(map[string]string)
	for _, why := range []string{"for O'Hara", "for D’Arcy", "請求ch_777を返金", "請求ch_7771を返金", "사용자 ch_888을 환불"} {
		ids[why] = f.submit(t, f.request("support", "", "crm/notes", "{}", why))
	}
	for search, why := range map[string]string{
		"O’Hara": "for O'Hara", "d'arcy": "for D’Arcy", `"ch_777"`: "請求ch_777を返金", `"ch_888"`: "사용자 ch_888을 환불", `"ch_7771を"`: "請求ch_7771を返金",
	} {
		require.Equal(t, []string{ids[why]}, f.all(t, ticketlist.Request{Config: f.config, Size: 10}, "q="+url.QueryEscape(search)), search)
	}
}
