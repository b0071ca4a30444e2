// A NestJS app of which several copies run: one of them writes the report of each second, and no
// two write at the same time. Start it several times: npx tsx --tsconfig
// examples/nestjs/tsconfig.json examples/nestjs/main.ts
import 'reflect-metadata'
import { Inject, Injectable, Module, type OnModuleDestroy, type OnModuleInit } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { Client, connect, type Tick } from 'raft-p2p/client'

const URL = process.env.RAFT_P2P_CONNECT ?? 'ws://127.0.0.1:7700'

@Injectable()
class Reports implements OnModuleInit, OnModuleDestroy {
  @Inject(Client) private readonly db!: Client
  private readonly stop = new AbortController()
  private schedule = Promise.resolve()

  onModuleInit(): void {
    const { signal } = this.stop
    this.schedule = this.db.schedule('reports', '* * * * * *', (tick) => this.write(tick), {
      signal,
    })
  }

  write({ at }: Tick): Promise<void> {
    return this.db.lock('reports', () => console.log('tick', at.toISOString()))
  }

  async onModuleDestroy(): Promise<void> {
    this.stop.abort()
    await this.schedule
    this.db.close()
  }
}

@Module({ providers: [{ provide: Client, useFactory: () => connect(URL) }, Reports] })
class AppModule {}

const app = await NestFactory.createApplicationContext(AppModule, { logger: ['error', 'warn'] })
app.enableShutdownHooks()
