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

func sameKey(e *repeat.Earlier)    { e.SameKey = true }
func notDelayed(e *repeat.Earlier) { e.Delayed = false }
func connected(e *repeat.Earlier)  { e.Connected = true }
func keyed(e *repeat.Earlier)      { e.Keyed = true }
func delivered(e *repeat.Earlier)  { e.Delivered = true }
func incomplete(e *repeat.Earlier) { e.Incomplete = true }
func awaitsSend(e *repeat.Earlier) { e.State, e.AwaitsSend = approvals.Approved, true }
func unsent(e *repeat.Earlier)     { e.Sent = time.Time{} }
func executing(e *repeat.Earlier)  { e.State, e.Sent = approvals.Executing, now }

func status(code int) func(*repeat.Earlier) { return func(e *repeat.Earlier) { e.Status = code } }

func TestDecide(t *testing.T) {
	t.Parallel()
	const succeeded, unknown, denied, second, minute, hour = approvals.Succeeded, approvals.OutcomeUnknown, approvals.Denied, time.Second, time.Minute, time.Hour
	var (
		refund     = repeat.Request{}
		covered    = repeat.Request{CoveredSince: now.Add(-minute)}
		put        = repeat.Request{Effect: repeat.Sets}
		get        = repeat.Request{Effect: repeat.Reads}
		sdk        = repeat.Request{Key: repeat.GeneratedKey}
		chosen     = repeat.Request{Key: repeat.ChosenKey}
		retry      = repeat.Request{Key: repeat.GeneratedKey, ForwardsKey: true}
		write      = repeat.Request{Effect: repeat.Sets}
		read       = repeat.Request{Effect: repeat.Reads}
		unknownAPI = repeat.Request{Key: repeat.GeneratedKey, ForwardsKey: true, MayIgnoreKey: true}
		forbidden  = repeat.Request{Key: repeat.GeneratedKey, Denied: true}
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

		"SameKey/Delivered":  {chosen, ended(succeeded, 20*hour, sameKey, delivered), repeat.Replay},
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
		"NotDelayed/Uncollected":              {refund, ended(succeeded, second, notDelayed), repeat.Warn},
		"NotDelayed/Unknown":                  {sdk, ended(unknown, 59*second, notDelayed, connected, keyed), repeat.Warn},
		"NotDelayed/UnknownPut":               {put, ended(unknown, 59*second, notDelayed), repeat.Warn},
		"NotDelayed/UnknownTooLong":           {refund, ended(unknown, 2*minute, notDelayed), repeat.NewCall},
		"NotDelayed/SecondRetryOfNpm":         {refund, ended(unknown, 70*second, notDelayed), repeat.Warn},
		"Covered/TwinOfACallFromBeforeTheRun": {covered, repeat.Earlier{State: approvals.Approved, Delayed: true, Connected: true, Opened: now.Add(-hour)}, repeat.NewCall},
		"Covered/RetryOfACallInTheRun":        {covered, repeat.Earlier{State: approvals.Approved, Delayed: true, Connected: true, Opened: now}, repeat.TakeOver},
		"NotDelayed/UnknownRead":              {get, ended(unknown, second, notDelayed), repeat.NewCall},
		"NotDelayed/Incomplete":               {refund, ended(succeeded, second, notDelayed, incomplete), repeat.Warn},

		"NotDelayed/ClientLeftInFlight":   {refund, pending(notDelayed, executing), repeat.Warn},
		"NotDelayed/ClientLeftUnsent":     {refund, pending(notDelayed, awaitsSend), repeat.Join},
		"NotDelayed/ParallelUnsent":       {refund, pending(notDelayed, awaitsSend, connected), repeat.NewCall},
		"NotDelayed/ClientLeftLongAgo":    {refund, ended(succeeded, 2*minute, notDelayed), repeat.NewCall},
		"NotDelayed/Collected":            {refund, ended(succeeded, second, notDelayed, delivered), repeat.NewCall},
		"NotDelayed/MarkedRetry":          {repeat.Request{Retry: true}, pending(notDelayed, executing, connected), repeat.Warn},
		"NotDelayed/MarkedRetryOfAPrompt": {repeat.Request{Retry: true, Effect: repeat.Generates}, pending(notDelayed, executing, connected), repeat.NewCall},
		"Async/Pending":                   {repeat.Request{Async: true}, pending(), repeat.NewCall},
		"Async/ClientLeftInFlight":        {repeat.Request{Async: true}, pending(notDelayed, executing), repeat.Warn},
		"Retry/UnknownAPI/BadGateway":     {unknownAPI, ended(approvals.Failed, second, sameKey, notDelayed, status(502)), repeat.Replay},
		"Retry/UnknownAPI/CDNTimeout":     {unknownAPI, ended(approvals.Failed, second, sameKey, notDelayed, status(524)), repeat.Replay},
		"Retry/UnknownAPI/RateLimited":    {unknownAPI, ended(approvals.Failed, second, sameKey, notDelayed, status(429)), repeat.NewCall},

		"Connected/BothKeys":    {sdk, pending(connected, keyed), repeat.NewCall},
		"Connected/NoKeys":      {refund, pending(connected), repeat.TakeOver},
		"Connected/OnlyOldKey":  {refund, pending(connected, keyed), repeat.TakeOver},
		"Connected/OnlyNewKey":  {sdk, pending(connected), repeat.TakeOver},
		"Connected/JustEnded":   {refund, ended(succeeded, 0, connected), repeat.Warn},
		"Unfinished/ClientLeft": {sdk, pending(keyed), repeat.Join},
		"Unfinished/Running":    {put, pending(executing), repeat.Join},
		"Unfinished/Streaming":  {get, pending(executing, delivered), repeat.NewCall},

		"Delivered": {refund, ended(succeeded, second, delivered), repeat.NewCall},

		"State/Denial":    {put, ended(denied, minute, unsent), repeat.Join},
		"State/OldDenial": {put, ended(denied, hour, unsent), repeat.NewCall},

		"Delayed/Pending":         {write, pending(), repeat.Join},
		"Delayed/PendingRead":     {read, pending(connected), repeat.TakeOver},
		"Delayed/Running":         {write, pending(executing), repeat.Join},
		"Delayed/RunningRead":     {read, pending(executing), repeat.NewCall},
		"Delayed/Unreceived":      {write, ended(succeeded, 23*hour), repeat.Warn},
		"Delayed/UnreceivedError": {write, ended(approvals.Failed, second), repeat.Warn},
		"Delayed/UnreceivedRead":  {read, ended(succeeded, second), repeat.NewCall},
		"Delayed/JustEnded":       {write, ended(succeeded, 0, connected), repeat.Warn},
		"Delayed/Retried":         {write, ended(succeeded, minute, incomplete), repeat.Warn},
		"Delayed/Received":        {write, ended(succeeded, second, delivered), repeat.NewCall},
		"Delayed/Old":             {write, ended(succeeded, 24*hour), repeat.NewCall},
		"Delayed/Unknown":         {write, ended(unknown, 2*hour), repeat.Warn},
		"Delayed/SameKey":         {write, ended(succeeded, hour, sameKey), repeat.Replay},
		"Delayed/Denial":          {write, ended(denied, minute, unsent), repeat.Join},
		"Delayed/NotDelayed":      {write, ended(succeeded, second, notDelayed), repeat.Warn},

		"Run/EarlierDenial":  {covered, ended(denied, hour, unsent), repeat.NewCall},
		"Run/LaterDenial":    {covered, ended(denied, second, unsent), repeat.Join},
		"Run/EarlierCall":    {covered, ended(succeeded, hour), repeat.Warn},
		"Denial/Retried":     {put, ended(denied, 19*minute, unsent, incomplete), repeat.Join},
		"Denial/AfterAPause": {put, ended(denied, 3*minute, unsent, delivered), repeat.NewCall},
		"Refund/Old":         {refund, ended(succeeded, 24*hour), repeat.NewCall},
		"Refund/Denial":      {refund, ended(denied, hour, unsent), repeat.Join},
		"Refund/NeverSent":   {refund, ended(approvals.Failed, second, unsent), repeat.NewCall},
		"Refund/Cancelled":   {refund, ended(approvals.Cancelled, second, unsent), repeat.NewCall},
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

func TestOnlyModelsEndpointsGenerate(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]repeat.Effect{
		"/v1/chat/completions": repeat.Generates, "/openai/deployments/d/embeddings": repeat.Generates, "/responses": repeat.Generates,
		"/v1/messages": repeat.Generates, "/v1beta/models/m:generateContent": repeat.Generates,
		"/channels/7/messages": repeat.Adds, "/messages": repeat.Adds, "/surveys/7/responses": repeat.Adds, "/v1/fine_tuning/jobs": repeat.Adds,
	} {
		require.Equal(t, want, repeat.EffectOf(approvals.Call{Method: "POST", Path: path}), path)
	}
}
