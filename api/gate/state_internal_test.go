package gate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/db/tickets"
)

func TestWhoSends(t *testing.T) {
	t.Parallel()
	request := func(plan approvals.Plan, held bool, streamsAfter time.Duration, budgets ...approvals.Plan) SubmitParams {
		return SubmitParams{Submit: tickets.SubmitRequest{Plan: plan, Candidates: budgets}, Held: held, StreamsAfter: streamsAfter}
	}
	allow, approve := approvals.Plan{Action: approvals.ActionAllow}, approvals.Plan{Action: approvals.ActionApprove}
	secret := approvals.Plan{Action: approvals.ActionAllow, Sensitive: true}
	for name, c := range map[string]struct {
		request SubmitParams
		events  []event
		want    sender
	}{
		"Allowed":                 {request(allow, true, time.Minute), []event{submitted{}, ticketRead{}}, byOpener},
		"Allowed/Joined":          {request(allow, true, time.Minute), []event{submitted{joined: true}}, byWorker},
		"Allowed/Sensitive":       {request(secret, true, time.Minute), nil, byWorker},
		"Budget/NotHeld":          {request(approve, false, 0, allow), nil, byOpener},
		"Budget/Sensitive":        {request(approve, false, 0, secret), nil, byWorker},
		"Budget/Held":             {request(approve, true, time.Minute, allow), nil, byWaiter},
		"Held":                    {request(approve, true, time.Minute), []event{submitted{joined: true}, ticketRead{}}, byWaiter},
		"Held/WithoutWaiting":     {request(approve, true, 0), nil, byWorker},
		"Held/JoinedSensitive":    {request(approve, true, time.Minute), []event{ticketRead{sensitive: true}}, byWorker},
		"OnRepeat":                {request(approve, true, 0), []event{ticketRead{onRepeat: true, hasWorkers: true}}, byWaiterOnly},
		"OnRepeat/NoWorkers":      {request(approve, true, 0), []event{ticketRead{onRepeat: true}}, byRequestedWorker},
		"OnRepeat/SensitiveReply": {request(approve, true, 0), []event{ticketRead{onRepeat: true, hasWorkers: true, sensitive: true}}, byWaiterOnly},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := firstState(c.request, true, c.request.Held)
			for _, e := range c.events {
				s = s.next(e)
			}
			require.Equal(t, c.want, s.sender)
			require.Equal(t, byWorker, firstState(c.request, false, c.request.Held).sender, "a request that cannot stream")
		})
	}
}

func TestWhenAnOutcomeIsHandedOver(t *testing.T) {
	t.Parallel()
	stream := handoverRecorded{stream: true}
	for name, c := range map[string]struct {
		events []event
		want   handover
	}{
		"ClientLeftWhileWaiting": {[]event{closed{clientLeft: true}}, left},
		"ClientLeftInFlight":     {[]event{disconnected{}, responseRelayed{}, closed{}}, left},
		"LeaseLostAfterHandover": {[]event{handoverRecorded{}, leaseLost{}}, handedOver},
		"HoldExpired":            {[]event{holdExpired{}, closed{}}, toldToRepeat},
		"TakenOver":              {[]event{replaced{}, closed{broken: true}}, takenOver},
		"Allowed/Relayed":        {[]event{responseRelayed{}, closed{}}, served},
		"Allowed/Stored":         {[]event{closed{settled: true}}, served},
		"Allowed/BrokeOff":       {[]event{responseRelayed{}, closed{broken: true}}, left},
		"Delayed/NotRecorded":    {[]event{closed{delayed: true, settled: true}}, left},
		"Delayed/Whole":          {[]event{handoverRecorded{}, responseRelayed{}, closed{delayed: true}}, handedOver},
		"Delayed/ClientLeft":     {[]event{handoverRecorded{}, closed{delayed: true, broken: true, clientLeft: true}}, left},
		"Stream/ClientLeft":      {[]event{stream, closed{delayed: true, broken: true, clientLeft: true}}, streaming},
		"Stream/BrokeOff":        {[]event{stream, closed{delayed: true, broken: true}}, left},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			waiter, other := state{}.next(submitted{isWaiter: true}), state{}.next(submitted{})
			for _, e := range c.events {
				waiter, other = waiter.next(e), other.next(e)
			}
			require.Equal(t, c.want, waiter.handover)
			require.Equal(t, untracked, other.handover)
		})
	}
}
