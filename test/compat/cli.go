package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// These patterns read the output of the release only. The current build is asked whether it accepts
// a command line, so its help texts are free to change.
var (
	completedCommand = regexp.MustCompile(`(?m)^\s+"countersign ?([a-z -]*)"\) words=`)
	helpFlag         = regexp.MustCompile(`(?m)^  (?:(-\w), |    )--(\[no-\])?([\w-]+)(=\S+)?(?:  |$)`)
)

// checkCLI reports commands and flags that the release accepts and the current build does not.
func checkCLI(ctx context.Context, b *builds) ([]string, error) {
	if err := b.compile(ctx); err != nil {
		return nil, err
	}
	script, err := b.released.run(ctx, nil, "completion", "bash")
	if err != nil {
		return nil, err
	}
	commands := completedCommand.FindAllStringSubmatch(script, -1)
	if len(commands) == 0 {
		return nil, errors.New("found no commands in the release's completion script")
	}
	var problems []string
	for _, match := range commands {
		found, err := checkCommand(ctx, b, match[1])
		if err != nil {
			return problems, err
		}
		problems = append(problems, found...)
	}
	return problems, nil
}

func checkCommand(ctx context.Context, b *builds, command string) ([]string, error) {
	flags, err := flagsOf(ctx, b.released, command)
	if err != nil {
		return nil, err
	}
	if _, err := help(ctx, b.current, command, flags...); err == nil {
		return nil, nil
	}
	if _, err := help(ctx, b.current, command); err != nil {
		return []string{fmt.Sprintf("command %q is gone", command)}, ctx.Err()
	}
	var problems []string
	for _, flag := range flags {
		if _, err := help(ctx, b.current, command, flag); err != nil {
			problems = append(problems, fmt.Sprintf("command %q does not accept %q", command, flag))
		}
	}
	return problems, ctx.Err()
}

// flagsOf returns the flags in the help of a command, each with a value if it takes one.
func flagsOf(ctx context.Context, release build, command string) ([]string, error) {
	text, err := help(ctx, release, command)
	if err != nil {
		return nil, err
	}
	var flags []string
	for _, match := range helpFlag.FindAllStringSubmatch(text, -1) {
		short, negatable, long, value := match[1], match[2] != "", match[3], sampleValue(match[4])
		flags = append(flags, "--"+long+value)
		if short != "" {
			flags = append(flags, short+value)
		}
		if negatable {
			flags = append(flags, "--no-"+long)
		}
	}
	_, err = help(ctx, release, command, flags...) // the release must accept its own flags
	return flags, err
}

func sampleValue(placeholder string) string {
	switch placeholder {
	case "":
		return ""
	case "=TIME", "=DURATION":
		return " 1s"
	case "=RULE=AMOUNT", "=NAME=VALUE":
		return " rule=1"
	default:
		return " 1"
	}
}

// help has a build parse a command line. With --help it exits after parsing, so nothing is run.
func help(ctx context.Context, b build, command string, flags ...string) (string, error) {
	line := command + " --help " + strings.Join(flags, " ")
	return b.run(ctx, nil, strings.Fields(line)...)
}
