package cel

import (
	"regexp"
	"regexp/syntax"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

const (
	// maxMatch bounds the steps of one match: the text's length in bytes times the size of the pattern's program. That
	// is about 20 ms of CPU. The library checks the cost only after a match.
	maxMatch = 2_000_000
	// stepsOfMatch is the number of steps per unit of cost.
	stepsOfMatch = 3
)

// sizeOf returns the number of instructions that a pattern compiles to. An invalid pattern
// counts as too large for any string.
func sizeOf(pattern string) uint64 {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return maxMatch
	}
	program, err := syntax.Compile(parsed.Simplify())
	if err != nil {
		return maxMatch
	}
	return uint64(len(program.Inst))
}

// matching makes matches fail instead of running when it would take too long.
func matching() cel.ProgramOption {
	return cel.OptimizeRegex(&interpreter.RegexOptimization{Function: overloads.Matches, RegexIndex: 1, Factory: matchWithinLimits})
}

func matchWithinLimits(call interpreter.InterpretableCall, pattern string) (interpreter.InterpretableCall, error) {
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	size := sizeOf(pattern)
	match := func(args ...ref.Val) ref.Val {
		text, ok := args[0].(types.String)
		switch {
		case !ok:
			return types.MaybeNoSuchOverloadErr(args[0])
		case uint64(len(text))*size > maxMatch:
			return types.WrapErr(errTooCostly)
		}
		return types.Bool(compiled.MatchString(string(text)))
	}
	return interpreter.NewCall(call.ID(), call.Function(), call.OverloadID(), call.Args(), match), nil
}

// costOfMatch returns the cost of a match, including one that was refused.
func (p costModel) costOfMatch(text, pattern ref.Val) uint64 {
	of, ok := text.(types.String)
	if !ok {
		return 1
	}
	size, known := p.patterns[pattern]
	if !known {
		size = maxMatch
	}
	return 1 + min(uint64(len(of))*size, maxMatch)/stepsOfMatch
}
