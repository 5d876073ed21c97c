package notify

import (
	"sync"
	"time"

	"golang.org/x/time/rate"

	"countersign/internal/lru"
)

// Limits sets the rate of Slack calls. The zero value averages 80% of what Slack allows.
type Limits struct {
	// Scale multiplies every rate. Zero means 1.
	Scale float64
	// Off disables the local limits. Slack's Retry-After still applies.
	Off bool
}

const (
	methodPost    = "chat.postMessage"
	methodUpdate  = "chat.update"
	methodHistory = "conversations.history"
	methodHome    = "views.publish"
)

// callsPerMinute holds Slack's rate tiers, per method and workspace. For chat.postMessage, Slack documents "several
// hundred".
var callsPerMinute = map[string]float64{methodPost: 300, methodUpdate: 50, methodHistory: 50, methodHome: 100}

const (
	// Slack allows one post per second in a channel, with short bursts.
	channelRate, channelBurst = 1, 3
	// minSpeed is the lowest fraction of the normal post rate that slowDown sets.
	minSpeed = 1.0 / 16
)

// limiter decides when a Slack call may be made. It never blocks: the caller asks again later.
type limiter struct {
	limits Limits

	mu       sync.Mutex
	latest   time.Time // the latest time seen; a rate.Limiter refills twice if time goes back
	methods  map[string]*rate.Limiter
	channels lru.Cache[string, *rate.Limiter]
	retryAt  map[string]time.Time // by method, from Slack's Retry-After
	postRate rate.Limit           // the normal rate of posts
	speed    float64              // the fraction of postRate that was set at slowedAt
	slowedAt time.Time
}

func newLimiter(limits Limits) *limiter {
	if limits.Scale <= 0 {
		limits.Scale = 1
	}
	l := &limiter{
		limits: limits, methods: map[string]*rate.Limiter{}, channels: lru.New[string, *rate.Limiter](maxChannels),
		retryAt: map[string]time.Time{}, speed: 1,
	}
	for method, n := range callsPerMinute {
		// A rate of 80% plus a burst of 20% never exceeds the tier in any minute.
		l.methods[method] = l.newBucket(n*4/5/60, n/5)
	}
	l.postRate = l.methods[methodPost].Limit()
	return l
}

func (l *limiter) newBucket(perSecond, burst float64) *rate.Limiter {
	return rate.NewLimiter(rate.Limit(perSecond*l.limits.Scale), max(1, int(burst*l.limits.Scale)))
}

// take takes a token for method and, unless it is empty, for channel. It returns zero on success. Otherwise it takes
// nothing and returns when to ask again. An empty method needs no token.
func (l *limiter) take(now time.Time, method, channel string) (wait time.Duration) {
	if method == "" {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if wait = l.retryAt[method].Sub(now); wait > 0 || l.limits.Off {
		return max(wait, 0)
	}
	if now.After(l.latest) {
		l.latest = now
	}
	l.methods[methodPost].SetLimitAt(l.latest, l.postRate*rate.Limit(l.speedAt(now)))
	buckets := l.buckets(method, channel)
	for _, b := range buckets {
		if missing := 1 - b.TokensAt(l.latest); missing > 0 {
			wait = max(wait, time.Millisecond, time.Duration(missing/float64(b.Limit())*float64(time.Second)))
		}
	}
	if wait > 0 {
		return wait
	}
	for _, b := range buckets {
		b.AllowN(l.latest, 1)
	}
	return 0
}

// giveBack returns the tokens of a call that was not made.
func (l *limiter) giveBack(method, channel string) {
	if method == "" || l.limits.Off {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, b := range l.buckets(method, channel) {
		b.AllowN(l.latest, -1) // Reservation.Cancel refunds nothing once the reserved time has passed
	}
}

func (l *limiter) buckets(method, channel string) []*rate.Limiter {
	if channel == "" {
		return []*rate.Limiter{l.methods[method]}
	}
	b, ok := l.channels.Get(channel)
	if !ok {
		b = l.newBucket(channelRate, channelBurst)
		l.channels.Add(channel, b)
	}
	return []*rate.Limiter{l.methods[method], b}
}

// gate blocks a method for the duration of Slack's Retry-After.
func (l *limiter) gate(now time.Time, method string, wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if until := now.Add(wait); until.After(l.retryAt[method]) {
		l.retryAt[method] = until
	}
}

// slowDown halves the post rate after the workspace hit Slack's message limit, which other apps share. The rate
// doubles again for each minute without that error.
func (l *limiter) slowDown(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.speed, l.slowedAt = max(l.speedAt(now)/2, minSpeed), now
}

func (l *limiter) speedAt(now time.Time) float64 {
	speed := l.speed
	for elapsed := now.Sub(l.slowedAt); speed < 1 && elapsed >= time.Minute; elapsed -= time.Minute {
		speed *= 2
	}
	return min(speed, 1)
}
