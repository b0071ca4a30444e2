/** The configurations that `bucket access` prints for S3 clients. */

export interface S3Access {
  /** The name of the remote or profile. */
  readonly profile: string
  readonly endpoint: string
  readonly accessKey: string
  readonly secretKey: string
}

interface ClientConfig {
  readonly lines: (access: S3Access) => string[]
  /** Says where the lines go, and how to try them. */
  readonly usage: (access: S3Access, path: string) => string
}

/** The nodes accept any region, but most clients require one. */
export const REGION = 'us-east-1'

export const CLIENT_CONFIGS: Readonly<Record<string, ClientConfig>> = {
  rclone: {
    lines: ({ profile, endpoint, accessKey, secretKey }) => [
      `[${profile}]`,
      'type = s3',
      'provider = Other',
      `endpoint = ${endpoint}`,
      `region = ${REGION}`,
      `access_key_id = ${accessKey}`,
      `secret_access_key = ${secretKey}`,
    ],
    usage: ({ profile }, path) =>
      `With this in the file that \`rclone config file\` names, try: rclone ls ${profile}:${path}`,
  },
  aws: {
    lines: ({ profile, endpoint, accessKey, secretKey }) => [
      `[profile ${profile}]`,
      `endpoint_url = ${endpoint}`,
      `region = ${REGION}`,
      `aws_access_key_id = ${accessKey}`,
      `aws_secret_access_key = ${secretKey}`,
      's3 =',
      '  addressing_style = path',
    ],
    usage: ({ profile }, path) =>
      `With this in ~/.aws/config, try: aws --profile ${profile} s3 ls s3://${path}`,
  },
  env: {
    lines: ({ endpoint, accessKey, secretKey }) =>
      Object.entries({
        AWS_ENDPOINT_URL: endpoint,
        AWS_REGION: REGION,
        AWS_DEFAULT_REGION: REGION,
        AWS_ACCESS_KEY_ID: accessKey,
        AWS_SECRET_ACCESS_KEY: secretKey,
      }).map(([name, value]) => `export ${name}='${value.replaceAll("'", "'\\''")}'`),
    usage: (_, path) => `With these variables, try: aws s3 ls s3://${path}`,
  },
}
