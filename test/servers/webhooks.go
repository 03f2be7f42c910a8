package servers

import "context"

// WebhookSDKs returns a folder with the senders' own libraries for webhook signatures: Python packages for
// sys.path, and GitHub's in node_modules. It installs them on first use.
func WebhookSDKs(ctx context.Context) (dir string, err error) {
	python, err := Python(ctx)
	if err != nil {
		return "", err
	}
	npm, err := need("GitHub's webhook library", "npm", installNode)
	if err != nil {
		return "", err
	}
	packages := []string{"stripe==17.2.0", "slack_sdk==3.53.1", "standardwebhooks==1.4.2"}
	return installed(ctx, pythonCacheName("webhook-sdks", packages), func(ctx context.Context, dir string) error {
		if err := pipInstall(ctx, python, append([]string{"--no-compile", "--target", dir}, packages...)); err != nil {
			return err
		}
		return runTool(ctx, nil, npm, "install", "--prefix", dir, "--ignore-scripts", "--no-audit", "--no-fund", "@octokit/webhooks-methods@6.0.0")
	})
}
