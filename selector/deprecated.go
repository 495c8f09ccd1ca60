package selector

// Policy returns the policy by which s selects.
//
// Deprecated: Keep the value that was given to Config.Policy or [Selector.With].
func (s *Selector[T]) Policy() Policy { return s.policy }
