package policy

import "countersign/policy/yamlfile"

// ParseObserved is Parse with a [yamlfile.Decoder.Observe].
func ParseObserved(name string, src []byte, getenv func(string) string, observe func([]string, yamlfile.Fields)) error {
	d := newDecoder(getenv)
	d.Observe = observe
	_, err := d.one(name, src)
	return err
}
