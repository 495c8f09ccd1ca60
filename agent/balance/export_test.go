package balance

// OwnBudget gives t retries that it need not share with other tests.
func (t *Transport) OwnBudget() { t.retries = new(retryBudget) }

// RefillBudget gives t all retries back.
func (t *Transport) RefillBudget() {
	t.retries.mu.Lock()
	defer t.retries.mu.Unlock()
	t.retries.spent = 0
}

// InFlight returns how many tries w holds.
func (w *Watch) InFlight() int {
	w.inFlight.mu.Lock()
	defer w.inFlight.mu.Unlock()
	return len(w.inFlight.tries)
}
