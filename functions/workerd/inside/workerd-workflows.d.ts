/** The part of workerd's bundled Workflows service that workflows.ts uses. */
declare module 'workerd-workflows' {
  export class WorkflowBinding {
    constructor(ctx: unknown, env: object)
  }
  const entrypoint: unknown
  export default entrypoint
}
