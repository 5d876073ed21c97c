package main

import (
	"context"
	"net/http"
	"regexp"
	"slices"
)

var (
	metricType   = regexp.MustCompile(`(?m)^# TYPE (countersign_\w+) (\w+)$`)
	metricSample = regexp.MustCompile(`(?m)^(countersign_\w+)\{(.*)\} `)
	metricLabel  = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
)

// checkMetrics runs the same workload on both builds, because most metrics appear only with their
// first sample. It reports the metrics, types and label names that only the release exposes.
func checkMetrics(ctx context.Context, b *builds) ([]string, error) {
	if err := b.compile(ctx); err != nil {
		return nil, err
	}
	before, err := metricsOf(ctx, b, b.released)
	if err != nil {
		return nil, err
	}
	after, err := metricsOf(ctx, b, b.current)
	if err != nil {
		return nil, err
	}
	return missing(before, after)
}

func metricsOf(ctx context.Context, b *builds, side build) ([]string, error) {
	return withInstallation(ctx, b, "metrics-"+side.name, side, func(in *installation) ([]string, error) {
		ids, err := in.finishCalls(ctx)
		if err != nil {
			return nil, err
		}
		if in.release.hasFeatures() {
			if _, err := in.useFeatures(ctx); err != nil {
				return nil, err
			}
		}
		if _, err := in.receipt(ctx, ids["approved"]); err != nil { // the first checkpoint has a metric
			return nil, err
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+in.operations+"/metrics", nil)
		if err != nil {
			return nil, err
		}
		exposition, _, err := send(req, http.StatusOK)
		return describeMetrics(exposition), err
	})
}

// describeMetrics returns one line for each metric and each label name in a Prometheus exposition.
func describeMetrics(exposition string) (items []string) {
	for _, m := range metricType.FindAllStringSubmatch(exposition, -1) {
		items = append(items, m[2]+" "+m[1])
	}
	for _, m := range metricSample.FindAllStringSubmatch(exposition, -1) {
		for _, label := range metricLabel.FindAllStringSubmatch(m[2], -1) {
			items = append(items, "label "+label[1]+" of "+m[1])
		}
	}
	slices.Sort(items)
	return slices.Compact(items)
}
