package cli

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"countersign/approvals"
	"countersign/internal/call/preset"
)

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Help is shown below the flags.
func (completionCmd) Help() string {
	return `The script completes the commands, flags and values of this build.

  bash:  eval "$(countersign completion bash)"
  zsh:   countersign completion zsh > "${fpath[1]}/_countersign"
  fish:  countersign completion fish > ~/.config/fish/completions/countersign.fish`
}

// Run prints a completion script generated from the command model.
func (c completionCmd) Run(env environment) error {
	parser, err := newParser(io.Discard, io.Discard, func(int) {})
	if err != nil {
		return fmt.Errorf("read the command line: %w", err)
	}
	places := placesOf(parser.Model.Node, "countersign")
	script := map[string]func([]place) string{"bash": bashCompletion, "zsh": zshCompletion, "fish": fishCompletion}[c.Shell]
	_, err = io.WriteString(env.stdout, script(places))
	return err
}

// place is one command with the words and flags that may follow it.
type place struct {
	path  string // such as "countersign keys"
	words []word // subcommands and enum values
	flags []*kong.Flag
}

// word is a completion candidate with its description.
type word struct{ text, help string }

func placesOf(n *kong.Node, path string) []place {
	here := place{path: path}
	var below []place
	for _, child := range n.Children {
		if child.Hidden {
			continue
		}
		here.words = append(here.words, word{child.Name, helpWord(child.Help)})
		for _, name := range append([]string{child.Name}, child.Aliases...) {
			below = append(below, placesOf(child, path+" "+name)...)
		}
	}
	for _, arg := range n.Positional {
		for _, value := range valuesOf(arg) {
			here.words = append(here.words, word{value, ""})
		}
	}
	if n.DefaultCmd != nil {
		n = n.DefaultCmd // its flags need no subcommand before them
	}
	here.flags = slices.Concat(n.AllFlags(false)...)
	return append([]place{here}, below...)
}

// valueSets are the sets that a tag can name, as in completes:"$states". Unlike enum, that tag refuses no value, because
// a newer server may know more.
var valueSets = map[string]any{
	"states": approvals.States(), "events": approvals.EventTypes(), "callbackEvents": approvals.CallbackEvents(), "presets": preset.Names(),
}

func valuesOf(v *kong.Value) []string {
	named := os.Expand(v.Tag.Get("completes"), func(set string) string { return strings.Trim(fmt.Sprint(valueSets[set]), "[]") })
	return strings.Fields(strings.ReplaceAll(v.Enum+","+named, ",", " "))
}

// takes says what follows a flag: nothing, a file, a list of values, or one value.
func takes(f *kong.Flag) string {
	switch {
	case f.IsBool():
		return "nothing"
	case f.PlaceHolder == "FILE", f.PlaceHolder == "DIR", f.Tag.Has("file"):
		return "file"
	case f.IsSlice() && len(valuesOf(f.Value)) > 0:
		return "list"
	}
	return "value"
}

// spellings returns a flag's name, its aliases and its short form, with their dashes.
func spellings(f *kong.Flag) []string {
	names := []string{"--" + f.Name}
	for _, alias := range f.Aliases {
		names = append(names, "--"+alias)
	}
	if f.Short != 0 {
		names = append(names, "-"+string(f.Short))
	}
	return names
}

func (p place) flagWords() (words []word) {
	for _, f := range p.flags {
		for _, name := range spellings(f) {
			words = append(words, word{name, helpWord(f.Help)})
		}
	}
	return words
}

// valueCases is the code with which bash and zsh look up what $flag takes.
func valueCases(places []place) string {
	var b strings.Builder
	b.WriteString("    case \"$place $flag\" in\n")
	for _, p := range places {
		for _, f := range p.flags {
			if !f.IsBool() {
				patterns := `"` + p.path + " " + strings.Join(spellings(f), `"|"`+p.path+" ") + `"`
				fmt.Fprintf(&b, "        %s) takes=%s values=%q ;;\n", patterns, takes(f), strings.Join(valuesOf(f.Value), " "))
			}
		}
	}
	return b.String() + "    esac\n"
}

// helpWord returns the first sentence of a help text, without shell metacharacters.
func helpWord(text string) string {
	text, _, _ = strings.Cut(text, ". ")
	text = strings.TrimSuffix(strings.NewReplacer("'", "", "`", "", `"`, "", "\\", "", "$", "", ":", ",", "[", "(", "]", ")").Replace(text), ".")
	return text
}

func texts(words []word) string {
	var out []string
	for _, w := range words {
		out = append(out, w.text)
	}
	return strings.Join(out, " ")
}

// casePatterns joins the paths of all subcommands into a shell case pattern.
func casePatterns(places []place) string {
	var out []string
	for _, p := range places[1:] {
		out = append(out, `"`+p.path+`"`)
	}
	return strings.Join(out, "|")
}

func bashCompletion(places []place) string {
	var b strings.Builder
	fmt.Fprintf(&b, `# bash completion for countersign
_countersign() {
    local cur="${COMP_WORDS[COMP_CWORD]}" flag="${COMP_WORDS[COMP_CWORD-1]}" place="countersign" words="" flags="" takes="" values="" before="" i
    [[ "$flag" == = ]] && flag="${COMP_WORDS[COMP_CWORD-2]}" # bash splits --flag=value into three words
    for ((i = 1; i < COMP_CWORD; i++)); do
        case "$place ${COMP_WORDS[i]}" in
            %s) place="$place ${COMP_WORDS[i]}" ;;
        esac
    done
    case "$place" in
`, casePatterns(places))
	for _, p := range places {
		fmt.Fprintf(&b, "        %q) words=%q flags=%q ;;\n", p.path, texts(p.words), texts(p.flagWords()))
	}
	b.WriteString("    esac\n" + valueCases(places) + `    if [[ -n "$takes" ]]; then
        words="$values" cur="${cur#=}"
        [[ "$takes" == file ]] || compopt +o default 2>/dev/null
        [[ "$takes" == list ]] && before="${cur%"${cur##*,}"}"
    elif [[ "$cur" == -* ]]; then
        words="$flags"
    fi
    COMPREPLY=($(compgen -P "$before" -W "$words" -- "${cur#"$before"}"))
}
complete -o default -F _countersign countersign
`)
	return b.String()
}

func zshCompletion(places []place) string {
	var b strings.Builder
	fmt.Fprintf(&b, `#compdef countersign
# zsh completion for countersign
_countersign() {
    local place="countersign" flag="${words[CURRENT-1]}" takes values i
    compset -P 1 '--*=' && flag="${IPREFIX%%=}"
    local -a commands flags
    for ((i = 2; i < CURRENT; i++)); do
        case "$place ${words[i]}" in
            %s) place="$place ${words[i]}" ;;
        esac
    done
    case "$place" in
`, casePatterns(places))
	for _, p := range places {
		fmt.Fprintf(&b, "        %q)\n            commands=(%s)\n            flags=(%s) ;;\n", p.path, described(p.words), described(p.flagWords()))
	}
	b.WriteString("    esac\n" + valueCases(places) + `    if [[ "$takes" == file ]]; then
        _files
    elif [[ -n "$takes" ]]; then
        [[ "$takes" == list ]] && compset -P '*,'
        compadd -- ${=values}
    elif [[ "$PREFIX" == -* ]]; then
        _describe 'flag' flags
    elif (( $#commands )); then
        _describe 'command' commands
    else
        _files
    fi
}
if [[ "$funcstack[1]" == _countersign ]]; then
    _countersign "$@"
else
    compdef _countersign countersign
fi
`)
	return b.String()
}

func described(words []word) string {
	var out []string
	for _, w := range words {
		out = append(out, "'"+strings.TrimSuffix(w.text+":"+w.help, ":")+"'")
	}
	return strings.Join(out, " ")
}

func fishCompletion(places []place) string {
	var b strings.Builder
	b.WriteString("# fish completion for countersign\nfunction __countersign_place\n    set -l place countersign\n")
	b.WriteString("    for word in (commandline -opc)[2..-1]\n        switch \"$place $word\"\n            case ")
	b.WriteString(strings.ReplaceAll(casePatterns(places), "|", " "))
	b.WriteString("\n                set place \"$place $word\"\n        end\n    end\n    echo $place\nend\n")
	for _, p := range places {
		at := fmt.Sprintf(`complete -c countersign -n '[ (__countersign_place) = "%s" ]'`, p.path)
		for _, w := range p.words {
			fmt.Fprintf(&b, "%s -f -a %s -d '%s'\n", at, w.text, w.help)
		}
		for _, f := range p.flags {
			names := strings.NewReplacer(" --", " -l ", " -", " -s ").Replace(" " + strings.Join(spellings(f), " "))
			values := strings.Join(valuesOf(f.Value), " ")
			value := map[string]string{"file": " -r -F", "list": " -x -a '(__fish_append , " + values + ")'", "value": " -x -a '" + values + "'"}[takes(f)]
			fmt.Fprintf(&b, "%s%s -d '%s'%s\n", at, names, helpWord(f.Help), value)
		}
	}
	return b.String()
}
