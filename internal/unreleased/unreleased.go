// Package unreleased gives a released type methods that only this module can call, and that can therefore still change.
//
// The type embeds [Methods] under an unexported name. V is a pointer to an unexported wrapper, which has those methods:
//
//	unreleased.Of(store).OpenIncidents(ctx)
//
// V must be a pointer. With a wrapper that is a value, the packages that use it take much longer to compile.
package unreleased

// Methods names the wrapper V of the type that embeds it. It has no size, and adds no exported name.
type Methods[V any] struct{}

func (Methods[V]) wrapper(V) {}

// Of returns a released value inside its wrapper.
func Of[R interface{ wrapper(V) }, V interface{ Wrap(R) V }](released R) V {
	var empty V
	return empty.Wrap(released)
}
