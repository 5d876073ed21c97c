package request

import (
	"errors"
	"strconv"
	"strings"
)

// Reason says why a value cannot be read. Its text never quotes the call.
type Reason string

func (r Reason) Error() string { return string(r) }

// Reasons that concern one value.
const (
	ErrAbsent      = Reason("there is no such field")
	ErrRepeated    = Reason("it appears more than once, so servers may read it differently")
	ErrSpelling    = Reason("the request has another spelling of this name, which servers may treat as the same")
	ErrNumberRange = Reason("a number is too large or too small to be handled exactly")
	ErrSurrogate   = Reason("a string has an unpaired surrogate, which servers read in different ways")
	ErrInForm      = Reason("the parameter may be in the form instead, which servers may merge with the query")
	ErrInBody      = Reason("the parameter may be in the JSON body instead, which servers may merge with the query")
	ErrInQuery     = Reason("the parameter may be in the query instead, which servers may merge with the body")
)

// Reasons that concern the query or the body as a whole.
const (
	errQuery      = Reason("the query can be read in more than one way")
	errForm       = Reason("the form can be read in more than one way")
	errType       = Reason("the body needs a single Content-Type that declares JSON in UTF-8")
	errNoForm     = Reason("the body needs a single Content-Type that declares a URL-encoded form in UTF-8")
	errCoded      = Reason("the body has a Content-Encoding, which conditions cannot decode")
	errJSON       = Reason("the body is not strict JSON")
	errLarge      = Reason("the body is too large for a condition")
	errProtobuf   = Reason("the body is Kubernetes protobuf, which conditions cannot read; send it as JSON")
	errHiddenForm = Reason("the body is a form that cannot be read, and servers may merge it with the query")
	errHiddenBody = Reason("the names in the body cannot be read, and servers may merge them with the query")
)

// Kind says what a [Value] is.
type Kind uint8

// The kinds of values. All but the first two are certain.
const (
	Absent Kind = iota
	Ambiguous
	Null
	Bool
	Int
	Float
	String
	List
	Object
)

// Value is one part of a call. The zero Value is absent.
type Value struct {
	kind    Kind
	text    string
	integer int64
	float   float64
	err     error
	// object is set for an Object, and for a missing body whose members may be in the query.
	object *object
	list   *list
}

func ambiguous(err error) Value { return Value{kind: Ambiguous, err: err} }

func textValue(text string) Value { return Value{kind: String, text: text} }

// Kind returns the kind of the value.
func (v Value) Kind() Kind { return v.kind }

// Err returns nil for a certain value, [ErrAbsent] for an absent one, and otherwise the [Reason] why it is ambiguous.
func (v Value) Err() error {
	if v.kind == Absent {
		return ErrAbsent
	}
	return v.err
}

// Text returns a string, or a number, a boolean or null as it is written. It returns "" for any other value.
func (v Value) Text() string {
	if v.kind == Ambiguous {
		return ""
	}
	return v.text
}

// Int returns the number of an [Int].
func (v Value) Int() int64 { return v.integer }

// Float returns the number of a [Float], rounded to the nearest float64.
func (v Value) Float() float64 { return v.float }

// Exact reports whether rounding kept all digits of a [Float]. It is true for any other value.
func (v Value) Exact() bool {
	return v.kind != Float || digits(v.text) == digits(strconv.FormatFloat(v.float, 'e', -1, 64))
}

// digits returns the significant digits of a number.
func digits(number string) string {
	if end := strings.IndexAny(number, "eE"); end >= 0 {
		number = number[:end]
	}
	return strings.Trim(strings.Replace(number, ".", "", 1), "-0")
}

// Get returns a member of an object. Any member of an ambiguous value is ambiguous, and that of another value absent.
func (v Value) Get(name string) Value {
	if v.object == nil {
		return v.noMember()
	}
	if err := v.object.check(name); err != nil {
		return ambiguous(err)
	}
	return v.object.get(name)
}

// Exactly is [Value.Get] without regard to other spellings of the name.
func (v Value) Exactly(name string) Value {
	if v.object == nil {
		return v.noMember()
	}
	return v.object.get(name)
}

func (v Value) noMember() Value {
	if v.kind == Ambiguous {
		return v
	}
	return Value{}
}

// Has reports whether an object has a member, even one whose value is ambiguous. It fails if servers may disagree.
func (v Value) Has(name string) (bool, error) {
	if v.object == nil {
		return false, v.err
	}
	if err := v.object.check(name); err != nil && !errors.Is(err, ErrRepeated) {
		return false, err
	}
	return v.object.get(name).kind != Absent, nil
}

// Names returns the names of an object in order. The error says that servers may see other names. If they see only
// further ones, from another part of the call, the names are returned with it. Do not modify the result.
func (v Value) Names() ([]string, error) {
	if v.object == nil {
		return nil, v.err
	}
	if v.object.incomplete != nil {
		return nil, v.object.incomplete
	}
	return v.object.names, v.object.unlisted
}

// Len returns the length of a list, or 0.
func (v Value) Len() int {
	if v.list == nil {
		return 0
	}
	return v.list.len
}

// Index returns an element of a list.
func (v Value) Index(i int) Value {
	if i < 0 || i >= v.Len() {
		return v.noMember()
	}
	return v.list.item(i)
}

// At follows member names and list indexes, such as "items", "0", "sku".
func (v Value) At(steps ...string) Value {
	for _, step := range steps {
		if i, err := strconv.Atoi(step); err == nil && v.kind == List {
			v = v.Index(i)
		} else {
			v = v.Get(step)
		}
	}
	return v
}

type list struct {
	len  int
	item func(int) Value
}

// object is a JSON object, the query, the form or the headers. The zero object is empty.
type object struct {
	names  []string
	member func(name string) Value
	// ambiguity returns why servers may disagree about a name, or nil. ErrRepeated means that the name is present.
	ambiguity func(name string) error
	// incomplete is set when servers may disagree about the set of names, and unlisted when they may add further names.
	incomplete, unlisted error
}

func (o *object) value() Value { return Value{kind: Object, object: o} }

func (o *object) get(name string) Value {
	if o.member == nil {
		return Value{}
	}
	return o.member(name)
}

func (o *object) check(name string) error {
	if o.ambiguity == nil {
		return nil
	}
	return o.ambiguity(name)
}

// mergedWith returns a copy in which each name that another part of the call may have is ambiguous.
func (o *object) mergedWith(otherHas func(name string) bool, elsewhere error) *object {
	out := *o
	out.ambiguity = func(name string) error {
		if err := o.check(name); err != nil || !otherHas(name) {
			return err
		}
		if o.get(name).kind != Absent {
			return ErrRepeated
		}
		return elsewhere
	}
	return &out
}

// spellingError returns the error for a name that has other spellings in the call, or nil if it has none.
func spellingError(others, present bool) error {
	switch {
	case !others:
		return nil
	case present:
		return ErrRepeated
	}
	return ErrSpelling
}
