//! Handlers connect requests to the pipeline. There is one handler type for reads, one for writes, and one for
//! operations with custom steps.

use api::{Input, Output, RequestInput, Writer};
use futures_util::future::BoxFuture;
use types::{ApiError, ErrorCode};

use crate::iam::OnAbsent;
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::precondition::Precondition;
use crate::pipeline::{Call, Read, UseCase, Write};
use crate::service::Service;
use crate::service::administration::Administration;

/// A type-erased request. After it has run, the same object serves as the response, which saves an allocation.
pub(super) trait Handler: Output {
    /// The input, for the frontend to fill in.
    fn input(&mut self) -> &mut dyn Input;

    /// Makes a write conditional. Other operations cannot check the condition, and fail with InternalService.
    fn set_precondition(&mut self, _: Precondition) -> Result<(), ApiError> {
        Err(ErrorCode::InternalService.into())
    }

    /// Runs the operation and stores its output.
    fn run<'a>(&'a mut self, service: &'a Service, caller: &'a Caller) -> ResponseFuture<'a, ()>;
}

type ResponseFuture<'a, T> = BoxFuture<'a, Result<ServiceResponse<T>, ApiError>>;
type CustomFn<I, O> = for<'a> fn(&'a Service, &'a Caller, I) -> ResponseFuture<'a, O>;

pub(super) fn read<U: Read<Input: RequestInput>>() -> Box<dyn Handler> {
    Box::new(ReadHandler::<U>(Call::new(Default::default())))
}

pub(super) fn write<U: Write<Input: RequestInput>>() -> Box<dyn Handler> {
    Box::new(WriteHandler::<U>(Call::new(Default::default())))
}

pub(super) fn administer<U: Administration<Input: RequestInput>>() -> Box<dyn Handler> {
    custom(|service, caller, input| Box::pin(service.administer::<U>(caller, input)))
}

pub(super) fn custom<I: RequestInput, O: Output + 'static>(run: CustomFn<I, O>) -> Box<dyn Handler> {
    Box::new(CustomHandler { input: I::default(), output: None, run })
}

struct ReadHandler<U: UseCase>(Call<U>);

impl<U: Read<Input: RequestInput>> Handler for ReadHandler<U> {
    fn input(&mut self) -> &mut dyn Input {
        self.0.input.get_or_insert_default()
    }

    fn run<'a>(&'a mut self, service: &'a Service, caller: &'a Caller) -> ResponseFuture<'a, ()> {
        Box::pin(service.pipeline.run_read(caller, &mut self.0))
    }
}

impl<U: UseCase> Output for ReadHandler<U> {
    fn members(&self, to: &mut dyn Writer) {
        if let Some(output) = &self.0.output {
            output.members(to);
        }
    }

    fn has_members(&self) -> bool {
        self.0.output.as_ref().is_some_and(Output::has_members)
    }
}

struct WriteHandler<U: UseCase>(Call<U>);

impl<U: Write<Input: RequestInput>> Handler for WriteHandler<U> {
    fn input(&mut self) -> &mut dyn Input {
        self.0.input.get_or_insert_default()
    }

    fn set_precondition(&mut self, precondition: Precondition) -> Result<(), ApiError> {
        self.0.precondition = Some(precondition);
        Ok(())
    }

    fn run<'a>(&'a mut self, service: &'a Service, caller: &'a Caller) -> ResponseFuture<'a, ()> {
        Box::pin(service.pipeline.run_write(caller, &mut self.0))
    }
}

impl<U: UseCase> Output for WriteHandler<U> {
    fn members(&self, to: &mut dyn Writer) {
        if let Some(output) = &self.0.output {
            output.members(to);
        }
    }

    fn has_members(&self) -> bool {
        self.0.output.as_ref().is_some_and(Output::has_members)
    }
}

struct CustomHandler<I, O> {
    input: I,
    output: Option<O>,
    run: CustomFn<I, O>,
}

impl<I: RequestInput, O: Output + 'static> Handler for CustomHandler<I, O> {
    fn input(&mut self) -> &mut dyn Input {
        &mut self.input
    }

    fn run<'a>(&'a mut self, service: &'a Service, caller: &'a Caller) -> ResponseFuture<'a, ()> {
        Box::pin(async move {
            let input = std::mem::take(&mut self.input);
            let ServiceResponse { output, applied_index, age } = (self.run)(service, caller, input).await?;
            self.output = Some(output);
            Ok(ServiceResponse { output: (), applied_index, age })
        })
    }
}

impl<I: Send, O: Output> Output for CustomHandler<I, O> {
    fn members(&self, to: &mut dyn Writer) {
        if let Some(output) = &self.output {
            output.members(to);
        }
    }

    fn has_members(&self) -> bool {
        self.output.as_ref().is_some_and(Output::has_members)
    }
}

impl Handler for OnAbsent {
    fn input(&mut self) -> &mut dyn Input {
        &mut self.input
    }

    fn run<'a>(&'a mut self, service: &'a Service, caller: &'a Caller) -> ResponseFuture<'a, ()> {
        Box::pin(service.pipeline.run_read(caller, self))
    }
}
