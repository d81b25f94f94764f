//! Ballista's scheduler service, with our part of [`Dispatch`] around the polls of executors.

use std::sync::Arc;

use ballista_core::serde::protobuf::scheduler_grpc_server::SchedulerGrpc;
use ballista_core::serde::protobuf::{
    CancelJobParams, CancelJobResult, CleanJobDataParams, CleanJobDataResult,
    CreateUpdateSessionParams, CreateUpdateSessionResult, ExecuteQueryParams, ExecuteQueryResult,
    ExecutorStoppedParams, ExecutorStoppedResult, GetJobMetricsParams, GetJobMetricsResult,
    GetJobStatusParams, GetJobStatusResult, HeartBeatParams, HeartBeatResult, PollWorkParams,
    PollWorkResult, RegisterExecutorParams, RegisterExecutorResult, RemoveSessionParams,
    RemoveSessionResult, UpdateTaskStatusParams, UpdateTaskStatusResult,
};
use tonic::{Request, Response, Status};

use super::Scheduler;
use super::dispatch::Dispatch;

type Reply<T> = Result<Response<T>, Status>;

pub(super) struct SchedulerService {
    pub(super) scheduler: Scheduler,
    pub(super) dispatch: Arc<Dispatch>,
}

fn unused() -> Status {
    Status::unimplemented("swath does not use this call")
}

#[tonic::async_trait]
impl SchedulerGrpc for SchedulerService {
    type ExecuteQueryPushStream = <Scheduler as SchedulerGrpc>::ExecuteQueryPushStream;

    async fn poll_work(&self, request: Request<PollWorkParams>) -> Reply<PollWorkResult> {
        self.dispatch.poll_work(request).await
    }

    async fn execute_query(
        &self,
        request: Request<ExecuteQueryParams>,
    ) -> Reply<ExecuteQueryResult> {
        SchedulerGrpc::execute_query(&self.scheduler, request).await
    }

    async fn get_job_status(
        &self,
        request: Request<GetJobStatusParams>,
    ) -> Reply<GetJobStatusResult> {
        SchedulerGrpc::get_job_status(&self.scheduler, request).await
    }

    async fn cancel_job(&self, request: Request<CancelJobParams>) -> Reply<CancelJobResult> {
        SchedulerGrpc::cancel_job(&self.scheduler, request).await
    }

    async fn clean_job_data(
        &self,
        request: Request<CleanJobDataParams>,
    ) -> Reply<CleanJobDataResult> {
        SchedulerGrpc::clean_job_data(&self.scheduler, request).await
    }

    async fn remove_session(
        &self,
        request: Request<RemoveSessionParams>,
    ) -> Reply<RemoveSessionResult> {
        SchedulerGrpc::remove_session(&self.scheduler, request).await
    }

    async fn executor_stopped(
        &self,
        request: Request<ExecutorStoppedParams>,
    ) -> Reply<ExecutorStoppedResult> {
        SchedulerGrpc::executor_stopped(&self.scheduler, request).await
    }

    async fn register_executor(
        &self,
        _: Request<RegisterExecutorParams>,
    ) -> Reply<RegisterExecutorResult> {
        Err(unused())
    }

    async fn heart_beat_from_executor(
        &self,
        _: Request<HeartBeatParams>,
    ) -> Reply<HeartBeatResult> {
        Err(unused())
    }

    async fn update_task_status(
        &self,
        _: Request<UpdateTaskStatusParams>,
    ) -> Reply<UpdateTaskStatusResult> {
        Err(unused())
    }

    async fn create_update_session(
        &self,
        _: Request<CreateUpdateSessionParams>,
    ) -> Reply<CreateUpdateSessionResult> {
        Err(unused())
    }

    async fn execute_query_push(
        &self,
        _: Request<ExecuteQueryParams>,
    ) -> Reply<Self::ExecuteQueryPushStream> {
        Err(unused())
    }

    async fn get_job_metrics(&self, _: Request<GetJobMetricsParams>) -> Reply<GetJobMetricsResult> {
        Err(unused())
    }
}
