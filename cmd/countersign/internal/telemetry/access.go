package telemetry

// AccessCall counts a call that a rule with "record: access" allowed.
func (t *Telemetry) AccessCall(upstream, rule, outcome string) {
	t.access.WithLabelValues(upstream, rule, outcome).Inc()
}
