package balance

// OwnBudget gives t a retry budget that it does not share with other tests.
func (t *Transport) OwnBudget() { t.testBudget = new(retryBudget) }

// RefillBudget refills t's retry budget.
func (t *Transport) RefillBudget() {
	t.testBudget.mu.Lock()
	defer t.testBudget.mu.Unlock()
	t.testBudget.spent = 0
}

// InFlight returns the number of attempts that w is tracking.
func (w *Watch) InFlight() int {
	w.inFlight.mu.Lock()
	defer w.inFlight.mu.Unlock()
	return len(w.inFlight.tries)
}
