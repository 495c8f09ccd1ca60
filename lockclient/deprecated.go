package lockclient

// ByHand is the former name of DisableAutoRenew.
//
// Deprecated: Use [Lock.DisableAutoRenew].
func (l *Lock) ByHand() { l.DisableAutoRenew() }
