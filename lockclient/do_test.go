package lockclient_test

import (
	"context"
	"testing"

	"github.com/peerhq/peer/lockclient"
	"github.com/peerhq/peer/lockclient/internal/locktest"
)

func TestFinishedWorkSucceedsIfOnlyTheReleaseFails(t *testing.T) {
	type call func(*lockclient.Client, context.Context, string, func(context.Context, *lockclient.Lock) error, ...lockclient.Option) error
	for name, run := range map[string]call{"Do": (*lockclient.Client).Do, "Elect": (*lockclient.Client).Elect} {
		locktest.InBubble(t, func(t *testing.T, w locktest.Env) {
			err := run(w.Client("a"), t.Context(), "demo", func(context.Context, *lockclient.Lock) error {
				w.Refuse("LOADING Redis is loading the dataset in memory")
				return nil
			})
			if err != nil {
				t.Errorf("%s = %v, want nil, because the function has finished under its lock", name, err)
			}
		})
	}
}
