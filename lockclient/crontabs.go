package lockclient

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/peerhq/peer/internal/base/private"
	"github.com/peerhq/peer/lockclient/internal/script"
)

func (c *Client) crontabs() script.Crontabs { return script.Crontabs{Prefix: c.cfg.Prefix} }

// DeclareCrontab makes text the declaration of a file of this host. file has no spaces. Without the history it does
// nothing, because no run would ever meet the declared times.
func (privateCalls) DeclareCrontab(ctx context.Context, c *Client, file, text string) error {
	if c.cfg.NoHistory {
		return nil
	}
	if err := c.awaitVerdict(ctx); err != nil { // this may be another cluster's Redis
		return err
	}
	digest := fmt.Sprintf("%.12x", sha256.Sum256([]byte(text)))
	_, err := c.evalStrings(ctx, c.crontabs().Declare(c.cfg.Node, file, digest, text))
	return err
}

// CrontabIndex returns all declarations, without their texts.
func (privateCalls) CrontabIndex(ctx context.Context, c *Client) (private.CrontabIndex, error) {
	reply, err := c.evalStrings(ctx, c.crontabs().Index())
	if err != nil {
		return private.CrontabIndex{}, err
	}
	return script.DecodeCrontabIndex(reply)
}

// CrontabTexts returns the texts with these digests. One that Redis no longer has is empty.
func (privateCalls) CrontabTexts(ctx context.Context, c *Client, digests []string) ([]string, error) {
	return c.evalStrings(ctx, c.crontabs().Texts(digests))
}

// ForgetDeclaredJob notes that the past declarations of the job name no longer count.
func (privateCalls) ForgetDeclaredJob(ctx context.Context, c *Client, name string) error {
	_, err := c.evalStrings(ctx, c.crontabs().Forget(name))
	return err
}
