package repeat_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/call/repeat"
)

var now = time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)

// ended is a delayed ticket whose call was sent and ended some time ago.
func ended(state approvals.State, ago time.Duration, changes ...func(*repeat.Earlier)) repeat.Earlier {
	return with(repeat.Earlier{State: state, Delayed: true, Sent: now.Add(-ago), Ended: now.Add(-ago)}, changes...)
}

func pending(changes ...func(*repeat.Earlier)) repeat.Earlier {
	return with(repeat.Earlier{State: approvals.Pending, Delayed: true}, changes...)
}

func with(e repeat.Earlier, changes ...func(*repeat.Earlier)) repeat.Earlier {
	for _, change := range changes {
		change(&e)
	}
	return e
}

func sameKey(e *repeat.Earlier)     { e.SameKey = true }
func notDelayed(e *repeat.Earlier)  { e.Delayed = false }
func connected(e *repeat.Earlier)   { e.Connected = true }
func keyed(e *repeat.Earlier)       { e.Keyed = true }
func delivered(e *repeat.Earlier)   { e.Delivered = true }
func incomplete(e *repeat.Earlier)  { e.Incomplete = true }
func overwritten(e *repeat.Earlier) { e.Overwritten = true }
func buried(e *repeat.Earlier)      { e.Buried = true }
func unsent(e *repeat.Earlier)      { e.Sent = time.Time{} }
func executing(e *repeat.Earlier)   { e.State, e.Sent = approvals.Executing, now }

func status(code int) func(*repeat.Earlier) { return func(e *repeat.Earlier) { e.Status = code } }

func TestDecide(t *testing.T) {
	t.Parallel()
	const succeeded, unknown, denied, second, minute, hour = approvals.Succeeded, approvals.OutcomeUnknown, approvals.Denied, time.Second, time.Minute, time.Hour
	var (
		refund    = repeat.Request{}
		noCard    = repeat.Request{MaySkipCard: true}
		covered   = repeat.Request{MaySkipCard: true, CoveredSince: now.Add(-minute)}
		put       = repeat.Request{Effect: repeat.Sets}
		get       = repeat.Request{Effect: repeat.Reads}
		sdk       = repeat.Request{Key: repeat.GeneratedKey}
		chosen    = repeat.Request{Key: repeat.ChosenKey}
		retry     = repeat.Request{Key: repeat.GeneratedKey, ForwardsKey: true}
		write     = repeat.Request{OnRepeat: true, Effect: repeat.Sets}
		read      = repeat.Request{OnRepeat: true, Effect: repeat.Reads}
		forbidden = repeat.Request{Key: repeat.GeneratedKey, Denied: true}
	)
	for name, c := range map[string]struct {
		request repeat.Request
		earlier repeat.Earlier
		want    repeat.Match
	}{
		"DeniedToday/StoredResult": {forbidden, ended(succeeded, second), repeat.NewCall},
		"DeniedToday/SameKey":      {forbidden, ended(succeeded, second, sameKey), repeat.NewCall},
		"DeniedToday/Pending":      {forbidden, pending(), repeat.NewCall},
		"DeniedToday/OwnDenial":    {forbidden, ended(denied, second, sameKey, unsent), repeat.Replay},

		"SameKey/Delivered":  {chosen, ended(succeeded, 20*hour, sameKey, delivered, overwritten), repeat.Replay},
		"SameKey/NotDelayed": {sdk, ended(succeeded, second, sameKey, notDelayed), repeat.Replay},
		"SameKey/Connected":  {sdk, pending(sameKey, connected, keyed), repeat.Replay},
		"SameKey/Expired":    {chosen, ended(approvals.Expired, second, sameKey, unsent), repeat.NewCall},
		"ChosenKey/Pending":  {chosen, pending(), repeat.NewCall},
		"ChosenKey/Unknown":  {chosen, ended(unknown, second), repeat.NewCall},

		"Retry/RateLimited":     {retry, ended(approvals.Failed, second, sameKey, notDelayed, status(429)), repeat.NewCall},
		"Retry/Conflict":        {retry, ended(approvals.Failed, second, sameKey, notDelayed, status(409)), repeat.NewCall},
		"Retry/Unavailable":     {retry, ended(approvals.Failed, second, sameKey, notDelayed, status(503)), repeat.NewCall},
		"Retry/FinalError":      {retry, ended(approvals.Failed, second, sameKey, notDelayed, status(402)), repeat.Replay},
		"Retry/Success":         {retry, ended(succeeded, second, sameKey, notDelayed, status(409)), repeat.Replay},
		"Retry/Unknown":         {retry, ended(unknown, second, sameKey, notDelayed), repeat.Replay},
		"Retry/Approved":        {retry, ended(approvals.Failed, second, sameKey, status(429)), repeat.Replay},
		"Retry/KeyNotForwarded": {sdk, ended(approvals.Failed, second, sameKey, notDelayed, status(429)), repeat.Replay},

		"NotDelayed/Running":                  {refund, pending(notDelayed, executing, connected), repeat.NewCall},
		"NotDelayed/Uncollected":              {refund, ended(succeeded, second, notDelayed), repeat.NewCall},
		"NotDelayed/Unknown":                  {sdk, ended(unknown, 59*second, notDelayed, connected, keyed), repeat.Join},
		"NotDelayed/UnknownPut":               {put, ended(unknown, 59*second, notDelayed), repeat.Join},
		"NotDelayed/UnknownTooLong":           {refund, ended(unknown, 2*minute, notDelayed), repeat.NewCall},
		"NotDelayed/SecondRetryOfNpm":         {refund, ended(unknown, 70*second, notDelayed), repeat.Join},
		"Covered/TwinOfACallFromBeforeTheRun": {covered, repeat.Earlier{State: approvals.Approved, Delayed: true, Connected: true, Opened: now.Add(-hour)}, repeat.NewCall},
		"Covered/RetryOfACallInTheRun":        {covered, repeat.Earlier{State: approvals.Approved, Delayed: true, Connected: true, Opened: now}, repeat.TakeOver},
		"NotDelayed/UnknownRead":              {get, ended(unknown, second, notDelayed), repeat.NewCall},
		"NotDelayed/Incomplete":               {refund, ended(succeeded, second, notDelayed, incomplete), repeat.Join},

		"Connected/BothKeys":    {sdk, pending(connected, keyed), repeat.NewCall},
		"Connected/NoKeys":      {refund, pending(connected), repeat.TakeOver},
		"Connected/OnlyOldKey":  {refund, pending(connected, keyed), repeat.TakeOver},
		"Connected/OnlyNewKey":  {sdk, pending(connected), repeat.TakeOver},
		"Connected/JustEnded":   {refund, ended(succeeded, 0, connected), repeat.TakeOver},
		"Unfinished/ClientLeft": {sdk, pending(keyed), repeat.Join},
		"Unfinished/Running":    {put, pending(executing), repeat.Join},
		"Unfinished/Streaming":  {get, pending(executing, delivered), repeat.NewCall},
		"Unfinished/LaterWrite": {put, pending(executing, overwritten), repeat.NewCall},

		"Unknown/Delivered":        {refund, ended(unknown, 59*minute, delivered), repeat.Join},
		"Unknown/DeliveredLongAgo": {refund, ended(unknown, hour, delivered), repeat.NewCall},
		"Unknown/Undelivered":      {put, ended(unknown, 23*hour, overwritten), repeat.Join},
		"Delivered":                {refund, ended(succeeded, second, delivered), repeat.NewCall},

		"State/Fresh":          {put, ended(succeeded, 10*minute-second), repeat.Join},
		"State/Old":            {put, ended(succeeded, 10*minute), repeat.NewCall},
		"State/LaterWrite":     {put, ended(succeeded, second, overwritten), repeat.NewCall},
		"State/FreshRead":      {get, ended(succeeded, second), repeat.Join},
		"State/OldRead":        {get, ended(succeeded, hour), repeat.NewCall},
		"State/ReadLaterWrite": {get, ended(succeeded, second, overwritten), repeat.NewCall},
		"State/Denial":         {put, ended(denied, minute, unsent), repeat.Join},
		"State/OldDenial":      {put, ended(denied, hour, unsent), repeat.NewCall},

		"OnRepeat/Pending":         {write, pending(), repeat.Join},
		"OnRepeat/PendingRead":     {read, pending(connected), repeat.TakeOver},
		"OnRepeat/Running":         {write, pending(executing), repeat.Join},
		"OnRepeat/RunningRead":     {read, pending(executing), repeat.NewCall},
		"OnRepeat/Unreceived":      {write, ended(succeeded, 23*hour), repeat.Warn},
		"OnRepeat/UnreceivedError": {write, ended(approvals.Failed, second), repeat.Warn},
		"OnRepeat/UnreceivedRead":  {read, ended(succeeded, second), repeat.NewCall},
		"OnRepeat/JustEnded":       {write, ended(succeeded, 0, connected), repeat.Warn},
		"OnRepeat/Retried":         {write, ended(succeeded, minute, incomplete), repeat.Warn},
		"OnRepeat/Received":        {write, ended(succeeded, second, delivered), repeat.NewCall},
		"OnRepeat/Old":             {write, ended(succeeded, 24*hour), repeat.NewCall},
		"OnRepeat/Unknown":         {write, ended(unknown, 2*hour), repeat.Warn},
		"OnRepeat/SameKey":         {write, ended(succeeded, hour, sameKey), repeat.Replay},
		"OnRepeat/Denial":          {write, ended(denied, minute, unsent), repeat.Join},
		"OnRepeat/NotDelayed":      {write, ended(succeeded, second, notDelayed), repeat.NewCall},

		"Refund/Uncollected":     {refund, ended(succeeded, 23*hour), repeat.Join},
		"Refund/LaterDelete":     {refund, ended(succeeded, second, overwritten), repeat.NewCall},
		"Refund/StillRunning":    {refund, pending(executing, overwritten), repeat.Join},
		"Refund/Unconfirmed":     {refund, ended(succeeded, minute, incomplete), repeat.Join},
		"Refund/Buried":          {refund, ended(succeeded, second, buried), repeat.Join},
		"Refund/BuriedAndUndone": {refund, ended(succeeded, second, buried, overwritten), repeat.Warn},
		"Run/EarlierDenial":      {covered, ended(denied, hour, unsent), repeat.NewCall},
		"Run/LaterDenial":        {covered, ended(denied, second, unsent), repeat.Join},
		"Run/EarlierCall":        {covered, ended(succeeded, hour), repeat.Join},
		"NoCard/Uncollected":     {noCard, ended(succeeded, second), repeat.Join},
		"NoCard/LaterDelete":     {noCard, ended(succeeded, second, overwritten), repeat.Warn},
		"NoCard/Warned":          {noCard, ended(succeeded, second, overwritten, delivered), repeat.NewCall},
		"Denial/Retried":         {put, ended(denied, 19*minute, unsent, incomplete), repeat.Join},
		"Denial/AfterAPause":     {put, ended(denied, 3*minute, unsent, delivered), repeat.NewCall},
		"Refund/Old":             {refund, ended(succeeded, 24*hour), repeat.NewCall},
		"Refund/UpstreamError":   {refund, ended(approvals.Failed, hour), repeat.Join},
		"Refund/Denial":          {refund, ended(denied, hour, unsent), repeat.Join},
		"Refund/NeverSent":       {refund, ended(approvals.Failed, second, unsent), repeat.NewCall},
		"Refund/Cancelled":       {refund, ended(approvals.Cancelled, second, unsent), repeat.NewCall},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, _ := repeat.Decide(c.request, []repeat.Earlier{c.earlier}, now)
			require.Equal(t, c.want, got)
		})
	}
}

func TestDecidePicksTheBestTicket(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key     repeat.Key
		earlier []repeat.Earlier
		match   repeat.Match
		index   int
	}{
		{repeat.NoKey, nil, repeat.NewCall, -1},
		{repeat.NoKey, []repeat.Earlier{pending(), pending()}, repeat.Join, 0},
		{repeat.NoKey, []repeat.Earlier{pending(connected), pending()}, repeat.Join, 1},
		{repeat.GeneratedKey, []repeat.Earlier{pending(connected, keyed), pending(keyed)}, repeat.Join, 1},
		{repeat.GeneratedKey, []repeat.Earlier{pending(), pending(sameKey)}, repeat.Replay, 1},
	} {
		match, index := repeat.Decide(repeat.Request{Key: c.key}, c.earlier, now)
		require.Equal(t, []any{c.match, c.index}, []any{match, index}, "%+v", c.earlier)
	}
}
